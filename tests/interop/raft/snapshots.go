package main

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/rafttest"
)

// snapshots corrects the test environment, whose snapshot is the last state that a node's apply
// thread has computed. That can be ahead of what raft knows as applied, and it ignores a snapshot
// that the node has received. Pintle's core describes the state at the applied index.
type snapshots struct {
	rafttest.Storage
	env *rafttest.InteractionEnv
	id  uint64
}

func (s snapshots) Snapshot() (*raftpb.Snapshot, error) {
	node := s.env.Nodes[s.id-1]
	for _, snapshot := range slices.Backward(node.History) {
		if snapshot.GetMetadata().GetIndex() == node.BasicStatus().Applied {
			return snapshot, nil
		}
	}
	panic("no state at the applied index")
}

func (s snapshots) ApplySnapshot(snapshot *raftpb.Snapshot) error {
	node := &s.env.Nodes[s.id-1]
	node.History = append(node.History, snapshot)
	return s.Storage.ApplySnapshot(snapshot)
}
