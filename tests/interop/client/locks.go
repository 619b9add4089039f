package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
)

const (
	lockCount     = 8 // every second one is an election
	leaseTTL      = 2 // seconds; the least that a server with default flags grants
	holdMax       = 5 * time.Second
	renewInterval = 100 * time.Millisecond
	callTimeout   = 2 * time.Second
)

// renewals observes a stream of lease renewals, and changes nothing. It pairs each reply with the
// oldest unanswered request for that lease, so an unanswered request can only shorten a promise.
type renewals struct {
	grpc.ClientStream
	mutex sync.Mutex
	sent  map[int64][]float64
}

func (r *renewals) SendMsg(message any) error {
	if request, ok := message.(*etcdserverpb.LeaseKeepAliveRequest); ok {
		r.mutex.Lock()
		r.sent[request.ID] = append(r.sent[request.ID], now())
		r.mutex.Unlock()
	}
	return r.ClientStream.SendMsg(message)
}

func (r *renewals) RecvMsg(message any) error {
	err := r.ClientStream.RecvMsg(message)
	if reply, ok := message.(*etcdserverpb.LeaseKeepAliveResponse); ok && err == nil {
		r.mutex.Lock()
		defer r.mutex.Unlock()
		sent := r.sent[reply.ID][0]
		r.sent[reply.ID] = r.sent[reply.ID][1:]
		if reply.TTL > 0 {
			emitPromise(clientv3.LeaseID(reply.ID), sent, reply.TTL)
		}
	}
	return err
}

func observeRenewals(ctx context.Context, description *grpc.StreamDesc, connection *grpc.ClientConn,
	method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := open(ctx, description, connection, method, options...)
	if err != nil {
		return nil, err
	}
	return &renewals{ClientStream: stream, sent: map[int64][]float64{}}, nil
}

func emitPromise(lease clientv3.LeaseID, sent float64, ttl int64) {
	emit("promise", record{"lease": lease, "until": sent + float64(ttl)})
}

func runLocks(running context.Context, endpoints []string) {
	for member, client := range connect(endpoints, grpc.WithChainStreamInterceptor(observeRenewals)) {
		for lock := range lockCount {
			go func() {
				for sleep(running, rand.N(200*time.Millisecond)) {
					contend(client, member, lock)
				}
			}()
		}
	}
	<-running.Done()
	output.Lock() // so that the exit cuts no line short
}

// contend takes one turn. Each turn has its own lease, and so its own key: the delayed deletion of
// an earlier turn's key cannot end this one.
func contend(client *clientv3.Client, member, lock int) {
	granting, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	sent := now()
	lease, err := client.Grant(granting, leaseTTL)
	if err != nil {
		return
	}
	emitPromise(lease.ID, sent, lease.TTL)
	session, err := concurrency.NewSession(client, concurrency.WithLease(lease.ID),
		concurrency.WithTTL(leaseTTL))
	if err != nil {
		return
	}
	defer session.Orphan()
	name, release, err := acquire(session, lock)
	if err != nil {
		return
	}
	emit("acquired", record{"lease": lease.ID, "at": now(), "lock": name, "client": member})
	ending := hold(session)
	emit("ended", record{"lease": lease.ID, "at": now(), "how": ending})
	if ending == "released" {
		releasing, cancel := context.WithTimeout(context.Background(), callTimeout)
		defer cancel()
		_ = release(releasing) // after a failure the lease expires
	}
}

func acquire(session *concurrency.Session, lock int) (string, func(context.Context) error, error) {
	if lock%2 == 0 {
		name := fmt.Sprint("/lock-", lock)
		mutex := concurrency.NewMutex(session, name)
		return name, mutex.Unlock, mutex.Lock(session.Ctx())
	}
	name := fmt.Sprint("/election-", lock)
	election := concurrency.NewElection(session, name)
	return name, election.Resign, election.Campaign(session.Ctx(), "candidate")
}

// hold returns how the turn ends: "released", "abandoned" as by a crash, or "lost". It renews more
// often than the session does, so the promise runs from the last moment at which a deposed leader
// answered. While renewals fail it keeps the lock, since only an expiry puts the promise to the test.
func hold(session *concurrency.Session) string {
	until := time.Now().Add(rand.N(holdMax))
	for sleep(session.Ctx(), renewInterval) {
		_, err := session.Client().KeepAliveOnce(session.Ctx(), session.Lease())
		if err == nil && time.Now().After(until) {
			if rand.N(5) == 0 {
				return "abandoned"
			}
			return "released"
		}
	}
	return "lost"
}
