"""etcd's messages as classes, such as pb.PutRequest. They are compiled from api/proto on import."""
import copyreg
import shutil
import subprocess
import tempfile
import types

from google.protobuf import descriptor_pb2, message_factory

from fixtures import ROOT


def compile_classes():
    compiler = shutil.which("protoc") or "protoc-c"
    with tempfile.NamedTemporaryFile() as output:
        subprocess.run([compiler, "--include_imports", f"--descriptor_set_out={output.name}",
                        "api/proto/rpc.proto"], cwd=ROOT, check=True)
        files = descriptor_pb2.FileDescriptorSet.FromString(output.read()).file
    classes = message_factory.GetMessages(list(files))
    return {name.rpartition(".")[2]: each for name, each in classes.items()}


def parse(name, data):
    return getattr(pb, name).FromString(data)


def pickled(message):
    return parse, (message.DESCRIPTOR.name, message.SerializeToString())


pb = types.SimpleNamespace(**compile_classes())
for each_class in vars(pb).values():
    copyreg.pickle(each_class, pickled)  # pickle cannot find these classes by their names

# The field of RequestOp that holds each kind of request, without its prefix `request_`.
OPERATIONS = {pb.RangeRequest: "range", pb.PutRequest: "put",
              pb.DeleteRangeRequest: "delete_range", pb.TxnRequest: "txn"}


def wrap(request):
    """The request as an operation of a transaction."""
    return pb.RequestOp(**{f"request_{OPERATIONS[type(request)]}": request})


def unwrap(operation):
    """The message inside a RequestOp or a ResponseOp."""
    return operation.ListFields()[0][1]


def brief(message):
    text = " ".join(str(message).split())
    return text if len(text) <= 400 else f"{text[:400]}..."
