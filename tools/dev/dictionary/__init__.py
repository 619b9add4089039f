"""The samples on which tools/make-dictionary trains the store's dictionary.

chance      names, times, addresses and other random values
encoding    the bytes that API servers store, by the tables of api/kube/schema
workloads   pods and their controllers
cluster     nodes, services, events and the other kinds that most clusters have
any_kind    objects of every kind and definitions of custom resources, made from the tables alone
"""
