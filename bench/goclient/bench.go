// The state of a load, and the workers that repeat its calls.

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

type bench struct {
	settings
	ctx       context.Context
	workers   []*worker
	lastSteps []func() error // checks and cleanups, which are not measured

	operations, bytesPut atomic.Int64

	mutex      sync.Mutex // guards the rest
	failed     int64
	firstError string
	delays     []time.Duration
}

// A worker has one call in flight. Several workers may share a connection.
type worker struct {
	*clientv3.Client
	number   int
	random   *rand.Rand
	revision int64 // of its last write
}

// A step makes one call or a few, and returns how many operations that counts for.
type step func(w *worker) (int, error)

// config is that of a client without retries, which would hide failed calls.
func (b *bench) config(endpoint, user string) clientv3.Config {
	config := clientv3.Config{Endpoints: []string{endpoint}, MaxUnaryRetries: 1, Logger: zap.NewNop()}
	if b.Keys != "" {
		config.TLS = must(transport.TLSInfo{
			TrustedCAFile: filepath.Join(b.Keys, "ca.crt"),
			CertFile:      filepath.Join(b.Keys, user+".crt"),
			KeyFile:       filepath.Join(b.Keys, user+".key"),
		}.ClientConfig())
	}
	return config
}

// dial returns clients whose connections are open.
func (b *bench) dial(endpoints []string, n int, token string) []*clientv3.Client {
	clients := make([]*clientv3.Client, n)
	for i := range clients {
		config := b.config(endpoints[i%len(endpoints)], appUser)
		config.Token = token
		clients[i] = must(clientv3.New(config))
		must(clients[i].Get(b.ctx, b.Prefix))
	}
	return clients
}

func (b *bench) connect() {
	clients := b.dial(b.Endpoints, min(b.Clients, b.Connections), "")
	for i := range b.Clients {
		b.workers = append(b.workers, &worker{
			Client: clients[i%len(clients)],
			number: i,
			random: rand.New(rand.NewPCG(b.Seed, uint64(i))),
		})
	}
}

// note counts the operations of a good reply, or else one failure.
func (b *bench) note(operations int, err error) {
	if err == nil {
		b.operations.Add(int64(operations))
		return
	}
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.failed++; b.failed == 1 {
		b.firstError = err.Error()
	}
}

func (b *bench) forgetAllButFailures() {
	b.operations.Store(0)
	b.bytesPut.Store(0)
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.delays = nil
}

func (b *bench) atLast(step func() error) {
	b.lastSteps = append(b.lastSteps, step)
}

func (b *bench) inEachWorker(work func(w *worker)) {
	var group sync.WaitGroup
	for _, w := range b.workers {
		group.Go(func() { work(w) })
	}
	group.Wait()
}

// repeat makes a phase of a step. Without a rate, each worker takes at least one step.
func (b *bench) repeat(next step) phase {
	if b.Rate > 0 {
		return b.pace(next)
	}
	return func(length time.Duration) {
		end := time.Now().Add(length)
		b.inEachWorker(func(w *worker) {
			for again := true; again; again = time.Now().Before(end) {
				b.note(next(w))
			}
		})
	}
}

// pace begins each step when it is due, unless all workers are busy.
func (b *bench) pace(next step) phase {
	return func(length time.Duration) {
		due := make(chan struct{})
		go func() {
			defer close(due)
			began := time.Now()
			for i := range max(1, int(b.Rate*length.Seconds())) {
				time.Sleep(time.Until(began.Add(duration(float64(i) / b.Rate))))
				due <- struct{}{}
			}
		}()
		b.inEachWorker(func(w *worker) {
			for range due {
				b.note(next(w))
			}
		})
	}
}

// once makes a phase of work that has a fixed size. Such a load gets no warm-up.
func once(work func()) phase {
	return func(time.Duration) { work() }
}

// share has the workers do each number below n once.
func (b *bench) share(n int, work func(w *worker, number int) (int, error)) {
	var taken atomic.Int64
	b.inEachWorker(func(w *worker) {
		for number := int(taken.Add(1)) - 1; number < n; number = int(taken.Add(1)) - 1 {
			b.note(work(w, number))
		}
	})
}

// currentRevision is the store's, by a linearizable read.
func (b *bench) currentRevision() int64 {
	return must(b.workers[0].Get(b.ctx, b.Prefix)).Header.Revision
}

// wrote checks that the worker's writes get rising revisions.
func (w *worker) wrote(revision int64) error {
	if revision <= w.revision {
		return fmt.Errorf("a write has revision %d after %d", revision, w.revision)
	}
	w.revision = revision
	return nil
}

func expect[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s: got %v, want %v", what, got, want)
	}
	return nil
}
