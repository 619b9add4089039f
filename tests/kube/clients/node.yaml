apiVersion: v1
kind: Node
metadata:
  name: one
status:
  capacity: {cpu: 2, memory: 4Gi, pods: 110}
  conditions: [{type: Ready, status: "True"}]
