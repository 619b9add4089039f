// Puts and gets with the package etcd3 for Node.js. bench/faults/callers.py describes the input and output.
const { Etcd3 } = require("etcd3");
const fs = require("node:fs");
const readline = require("node:readline");

const authority = process.env.ETCDCTL_CACERT;
// The library sends each call to a random host, and repeats it elsewhere after its deadline. So each
// attempt gets a deadline of its own, or the repetitions would have no time left.
let attemptSeconds;
const client = new Etcd3({
  hosts: process.argv.slice(2),
  credentials: authority ? { rootCertificate: fs.readFileSync(authority) } : undefined,
  defaultCallOptions: () => ({ deadline: Date.now() + 1000 * attemptSeconds }),
});

readline.createInterface({ input: process.stdin }).on("line", (line) => {
  const [id, verb, key, seconds] = line.split(" ");
  const call = verb === "put" ? client.put(key).value("v") : client.get(key);
  attemptSeconds = Number(seconds);
  call.exec().then(
    () => console.log(id),
    (error) => console.log(id, JSON.stringify(String(error))));
}).on("close", () => process.exit(0));
