// The loads of leases, and of the locks and elections that are built on them.

package main

import (
	"cmp"
	"errors"
	"strconv"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	longTTL  = 3600
	shortTTL = 2 // the least that a member with default settings grants
)

// grantEach returns n leases for each worker, which are revoked in the end.
func (b *bench) grantEach(n int) [][]clientv3.LeaseID {
	leases := make([][]clientv3.LeaseID, b.Clients)
	b.inEachWorker(func(w *worker) {
		for range n {
			leases[w.number] = append(leases[w.number], must(w.Grant(b.ctx, longTTL)).ID)
		}
	})
	b.atLast(func() error {
		b.inEachWorker(func(w *worker) {
			for _, id := range leases[w.number] {
				_, err := w.Revoke(b.ctx, id)
				b.note(0, err)
			}
		})
		return nil
	})
	return leases
}

func grant(b *bench) phase {
	return b.repeat(func(w *worker) (int, error) {
		lease, err := w.Grant(b.ctx, longTTL)
		if err != nil {
			return 0, err
		}
		_, err = w.Revoke(b.ctx, lease.ID)
		return 2, cmp.Or(err, expect("TTL", lease.TTL, longTTL))
	})
}

func renew(b *bench) phase {
	leases := b.grantEach(1)
	return b.repeat(func(w *worker) (int, error) {
		reply, err := w.KeepAliveOnce(b.ctx, leases[w.number][0])
		if err != nil {
			return 0, err
		}
		return 1, cmp.Or(expect("lease", reply.ID, leases[w.number][0]), expect("TTL", reply.TTL, longTTL))
	})
}

// renewOnStream sends the renewals of Count leases together on each worker's stream. KeepAlive does
// the same, but only when they are due.
func renewOnStream(b *bench) phase {
	leases := b.grantEach(b.Count)
	var streams []pb.Lease_LeaseKeepAliveClient
	for _, w := range b.workers {
		streams = append(streams, must(pb.NewLeaseClient(w.ActiveConnection()).LeaseKeepAlive(b.ctx)))
	}
	return b.repeat(func(w *worker) (int, error) {
		for _, id := range leases[w.number] {
			if err := streams[w.number].Send(&pb.LeaseKeepAliveRequest{ID: int64(id)}); err != nil {
				return 0, err
			}
		}
		var wrong error
		for _, id := range leases[w.number] {
			reply, err := streams[w.number].Recv()
			if err != nil {
				return 0, err
			}
			wrong = cmp.Or(wrong, expect("lease", reply.ID, int64(id)), expect("TTL", reply.TTL, longTTL))
		}
		return b.Count, wrong
	})
}

func lookUp(b *bench) phase {
	leases := b.grantEach(1)
	return b.repeat(func(w *worker) (int, error) {
		reply, err := w.TimeToLive(b.ctx, leases[w.number][0])
		if err != nil {
			return 0, err
		}
		return 1, cmp.Or(expect("granted TTL", reply.GrantedTTL, longTTL), expect("lives", reply.TTL > 0, true))
	})
}

// expire grants Count leases with a key each, and waits until all keys have been deleted.
func expire(b *bench) phase {
	replies := must(watchCreated(b.ctx, b.workers[0], b.Prefix))
	return once(func() {
		var left atomic.Int64
		b.share(b.Count, func(w *worker, number int) (int, error) {
			lease, err := w.Grant(b.ctx, shortTTL)
			if err != nil {
				return 0, err
			}
			key := keyOf(b.Prefix, number)
			if _, err = w.Put(b.ctx, key, b.valueFor(w, key, b.Size), clientv3.WithLease(lease.ID)); err == nil {
				left.Add(1)
			}
			return 0, err
		})
		for left.Load() > 0 {
			reply, isOpen := <-replies
			if !isOpen {
				b.note(0, errWatchEnded)
				return
			}
			for _, event := range reply.Events {
				if event.Type == clientv3.EventTypeDelete {
					left.Add(-1)
					b.note(1, nil)
				}
			}
		}
	})
}

func (b *bench) sessions() []*concurrency.Session {
	var sessions []*concurrency.Session
	for _, w := range b.workers {
		session := must(concurrency.NewSession(w.Client))
		sessions = append(sessions, session)
		b.atLast(session.Close)
	}
	return sessions
}

// lock has all workers contend for one lock. Each holder reads the store, so that a second holder
// would have the time to be noticed.
func lock(b *bench) phase {
	sessions := b.sessions()
	var holders atomic.Int64
	return b.repeat(func(w *worker) (int, error) {
		mutex := concurrency.NewMutex(sessions[w.number], b.Prefix+"lock")
		if err := mutex.Lock(b.ctx); err != nil {
			return 0, err
		}
		wrong := expect("holders", holders.Add(1), 1)
		_, err := w.Get(b.ctx, mutex.Key())
		holders.Add(-1)
		return 1, errors.Join(wrong, err, mutex.Unlock(b.ctx))
	})
}

func elect(b *bench) phase {
	sessions := b.sessions()
	return b.repeat(func(w *worker) (int, error) {
		election := concurrency.NewElection(sessions[w.number], b.Prefix+"election")
		name := strconv.Itoa(w.number)
		if err := election.Campaign(b.ctx, name); err != nil {
			return 0, err
		}
		leader, err := election.Leader(b.ctx)
		if err == nil {
			err = expect("leader", string(leader.Kvs[0].Value), name)
		}
		return 1, errors.Join(err, election.Resign(b.ctx))
	})
}
