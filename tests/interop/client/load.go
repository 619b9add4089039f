package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	prefix           = "/load/"
	valueBytes       = 2048                   // more than one packet, like most Kubernetes objects
	requestTimeout   = 8 * time.Second        // the servers give up after 7 s
	memberInterval   = 200 * time.Millisecond // between the writes of a client with one endpoint
	balancedInterval = 100 * time.Millisecond // and of the client with all endpoints
	rewatchPause     = 800 * time.Millisecond // the first backoff of client-go's reflector
)

func runLoad(running context.Context, endpoints []string) {
	var writers sync.WaitGroup
	clients := connect(endpoints)
	for member, client := range clients {
		go keepWatching(running, client, member)
		writers.Go(func() {
			interval := balancedInterval
			if member != allEndpoints {
				interval = memberInterval
				sleep(running, interval*time.Duration(member)/time.Duration(len(endpoints)))
			}
			// An open loop: a write begins on time, whether or not the last one has ended.
			for ticks := time.Tick(interval); running.Err() == nil; <-ticks {
				writers.Go(func() { write(client, member) })
			}
		})
	}
	writers.Wait()
}

func write(client *clientv3.Client, member int) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	began := now()
	reply, err := client.Put(ctx, fmt.Sprint(prefix, member), strings.Repeat("v", valueBytes))
	result := record{"client": member, "began": began, "ended": now(), "revision": 0, "error": ""}
	if err == nil {
		result["revision"] = reply.Header.Revision
	} else {
		result["error"] = err.Error()
	}
	emit("write", result)
}

// keepWatching opens a new watch whenever one ends. With all endpoints it first lists again, as
// Kubernetes' watch cache does. At one member it resumes, since a failing list would hide that the
// member accepts a watch that it cannot feed.
func keepWatching(running context.Context, client *clientv3.Client, member int) {
	revision := int64(1)
	report := func(state string) {
		emit("watch", record{"client": member, "at": now(), "state": state, "revision": revision})
	}
	for again := true; again; again = sleep(running, rewatchPause) {
		if member == allEndpoints {
			ctx, cancel := context.WithTimeout(running, requestTimeout)
			list, err := client.Get(ctx, prefix, clientv3.WithPrefix())
			cancel()
			if err != nil {
				continue
			}
			revision = list.Header.Revision
		}
		ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(running))
		for reply := range client.Watch(ctx, prefix, clientv3.WithPrefix(),
			clientv3.WithRev(revision+1), clientv3.WithCreatedNotify()) {
			if reply.Err() != nil {
				break
			}
			if n := len(reply.Events); n > 0 {
				revision = reply.Events[n-1].Kv.ModRevision
			}
			report("open")
		}
		cancel()
		report("closed")
	}
}
