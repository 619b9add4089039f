package main

import (
	"fmt"
	"strings"

	"go.etcd.io/raft/v3"
)

func (s *script) oneIn(n int) bool { return s.IntN(n) == 0 }

func (s *script) anyNode() int { return 1 + s.IntN(len(s.env.Nodes)) }

func (s *script) node(id int) *raft.RawNode { return s.env.Nodes[id-1].RawNode }

// leader returns a node that believes it leads, or any node if none does.
func (s *script) leader() int {
	for _, i := range s.Perm(len(s.env.Nodes)) {
		if s.node(i+1).BasicStatus().RaftState == raft.StateLeader {
			return i + 1
		}
	}
	return s.anyNode()
}

// found adds one to five voters, and a node without a configuration that may join later.
func (s *script) found() {
	options := fmt.Sprintf("prevote=%t checkquorum=%t async-storage-writes=%t inflight=%d "+
		"step-down-on-removal=%t", s.oneIn(2), s.oneIn(2), s.oneIn(2), 1+s.IntN(8), s.oneIn(2))
	voters := []int{1, 2, 3, 3, 3, 4, 5, 5}[s.IntN(8)]
	s.run("add-nodes %d voters=(%s) index=2 %s", voters, "1,2,3,4,5"[:2*voters-1], options)
	s.run("add-nodes 1 %s", options)
	for i := range s.env.Nodes {
		s.env.Nodes[i].Storage = s.env.Nodes[i].Config.Storage.(snapshots)
	}
	s.run("campaign 1")
}

func (s *script) step() {
	switch roll := s.IntN(100); {
	case roll < 30:
		s.work(s.anyNode())
	case roll < 48:
		for id := range s.env.Nodes {
			s.work(id + 1)
		}
	case roll < 52:
		s.run("stabilize")
	case roll < 56:
		s.run("deliver-msgs drop=%d", s.anyNode())
	case roll < 58:
		s.cut = s.IntN(len(s.env.Nodes) + 1)
	case roll < 68:
		s.run("propose %d v%d", s.leader(), s.steps)
	case roll < 71:
		s.run("propose %d v%d", s.anyNode(), s.steps)
	case roll < 78:
		s.tick("heartbeat", s.leader())
	case roll < 84:
		s.tick("election", s.anyNode())
	case roll < 86:
		s.run("campaign %d", s.anyNode())
	case roll < 88:
		s.run("transfer-leadership from=%d to=%d", s.leader(), s.anyNode())
	case roll < 89:
		s.run("forget-leader %d", s.anyNode())
	case roll < 91:
		s.run("report-unreachable %d %d", s.leader(), s.anyNode())
	case roll < 94:
		s.compact(s.leader())
	case roll < 98:
		s.reconfigure(s.leader())
	default:
		s.run("status %d", s.leader())
	}
}

// work lets a node do some of what is waiting for it. What it leaves out is delayed.
func (s *script) work(id int) {
	node := &s.env.Nodes[id-1]
	if id == s.cut {
		s.run("deliver-msgs drop=%d", id)
	}
	if s.oneIn(8) && len(s.env.Messages) > 0 { // one type overtakes the others
		if m := s.env.Messages[s.IntN(len(s.env.Messages))]; !raft.IsLocalMsg(m.GetType()) {
			s.run("deliver-msgs %d type=%s", id, m.GetType())
		}
	} else if !s.oneIn(5) {
		s.run("deliver-msgs %d", id)
	}
	if node.HasReady() && !s.oneIn(5) {
		s.run("process-ready %d", id)
	}
	for len(node.AppendWork) > 0 && !s.oneIn(4) {
		s.run("process-append-thread %d", id)
	}
	for len(node.ApplyWork) > 0 && !s.oneIn(4) {
		s.run("process-apply-thread %d", id)
	}
}

func (s *script) tick(kind string, id int) {
	s.run("set-randomized-election-timeout %d timeout=%d", id, 3+s.IntN(3))
	s.run("tick-%s %d", kind, id)
}

func (s *script) compact(id int) {
	first, err := s.env.Nodes[id-1].FirstIndex()
	check(err)
	if applied := s.node(id).BasicStatus().Applied; applied >= first {
		s.run("compact %d %d", id, first+s.Uint64N(applied-first+1))
	}
}

// reconfigure never takes the vote from node 1, since the library panics without voters.
func (s *script) reconfigure(id int) {
	if len(s.node(id).Status().Config.Voters[1]) > 0 && !s.oneIn(4) {
		s.run("propose-conf-change %d", id) // leaves the joint configuration
		return
	}
	changes := make([]string, 1+s.IntN(2))
	for i := range changes {
		changes[i] = fmt.Sprintf("%c%d", "vvvlr"[s.IntN(5)], 2+s.IntN(len(s.env.Nodes)-1))
	}
	form := "transition=" + []string{"auto", "implicit", "explicit"}[s.IntN(3)]
	if len(changes) == 1 && s.oneIn(2) {
		form = "v1=true"
	}
	s.run("propose-conf-change %d %s\n%s", id, form, strings.Join(changes, " "))
}
