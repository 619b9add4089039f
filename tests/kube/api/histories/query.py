"""What a list or a watch asks for, and which objects that selects."""
import dataclasses
import urllib.parse

from histories import objects

# How each operator is written, and when it holds. An absent label is None.
OPERATORS = {
    "=": ("{}={}", lambda found, values: found in values),
    "!=": ("{}!={}", lambda found, values: found not in values),
    "in": ("{} in ({})", lambda found, values: found in values),
    "notin": ("{} notin ({})", lambda found, values: found not in values),
    "has": ("{}", lambda found, _: found is not None),
    "lacks": ("!{}", lambda found, _: found is None),
    ">": ("{}>{}", lambda found, values: found is not None and int(found) > int(values[0])),
    "<": ("{}<{}", lambda found, values: found is not None and int(found) < int(values[0])),
}


def written(terms):
    return ",".join(OPERATORS[operator][0].format(key, ",".join(values))
                    for key, operator, values in terms)


def hold(terms, found):
    return all(OPERATORS[operator][1](found.get(key), values) for key, operator, values in terms)


@dataclasses.dataclass
class Query:
    resource: str
    namespace: str = ""
    served: str = "v1"
    shape: str = ""  # or "Table", or "PartialObjectMetadata"
    protobuf: bool = False
    gzip: bool = False
    labels: tuple = ()
    fields: tuple = ()

    def matches(self, state):
        return (state is not None and self.namespace in ("", state.fields["metadata.namespace"])
                and hold(self.labels, state.seen.labels) and hold(self.fields, state.fields))

    def path(self, options):
        selectors = {"labelSelector": written(self.labels), "fieldSelector": written(self.fields)}
        given = {name: value for name, value in (options | selectors).items() if value != ""}
        collection = objects.collection(self.resource, self.namespace, self.served)
        return f"{collection}?{urllib.parse.urlencode(given)}"

    def headers(self, is_list):
        accept = "application/vnd.kubernetes.protobuf" if self.protobuf else "application/json"
        if self.shape:
            suffix = "List" if is_list and self.shape != "Table" else ""
            accept += f";as={self.shape}{suffix};g=meta.k8s.io;v=v1"
        return {"Accept": accept, "Accept-Encoding": "gzip" if self.gzip else "identity"}


def draw_query(dice):
    query = Query(dice.choice(objects.RESOURCES), dice.choice(("", "", *objects.NAMESPACES)),
                  dice.choice(("v1", "v2")),
                  dice.choice(("", "", "Table", "PartialObjectMetadata")), gzip=dice.random() < 0.3)
    if query.shape != "Table" and (query.shape or query.resource not in objects.CUSTOM_KINDS):
        query.protobuf = dice.random() < 0.4
    fields = {**objects.FIELDS[query.resource], "metadata.namespace": objects.NAMESPACES,
              "metadata.name": ("w0-1", "w1-7", "w2-2")}
    for _ in range(dice.choice((0, 1, 1, 1, 2, 3))):
        if dice.random() < 0.35:
            key = dice.choice(list(fields))
            query.fields += ((key, dice.choice(("=", "=", "!=")), [dice.choice(fields[key])]),)
            continue
        key = dice.choice(list(objects.LABELS))
        operator = dice.choice([one for one in OPERATORS if key == "tier" or one not in "<>"])
        values = dice.choices(objects.LABELS[key], k=2 if operator in ("in", "notin") else 1)
        query.labels += ((key, operator, values),)
    return query
