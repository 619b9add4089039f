apiVersion: v2
name: pintle
description: An etcd-compatible store whose members repair themselves
type: application
version: 0.0.0
appVersion: latest
