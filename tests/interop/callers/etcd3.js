// Puts and gets with the package etcd3 for Node.js. bench/faults/callers.py describes the input and output.
const { Etcd3 } = require("etcd3");
const fs = require("node:fs");
const readline = require("node:readline");

const authority = process.env.ETCDCTL_CACERT;
const client = new Etcd3({
  hosts: process.argv.slice(2),
  credentials: authority ? { rootCertificate: fs.readFileSync(authority) } : undefined,
});

readline.createInterface({ input: process.stdin }).on("line", (line) => {
  const [id, verb, key, seconds] = line.split(" ");
  const call = verb === "put" ? client.put(key).value("v") : client.get(key);
  call.options({ deadline: Date.now() + 1000 * Number(seconds) }).exec().then(
    () => console.log(id),
    (error) => console.log(id, JSON.stringify(String(error))));
}).on("close", () => process.exit(0));
