// The loads of watches. Nothing else writes meanwhile, so a watcher must get every revision.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// backlogMax is the number of puts by which the writers may be ahead of the average watcher.
const backlogMax = 300

var errWatchEnded = errors.New("a watch has ended")

// watchCreated returns once the server has created the watch.
func watchCreated(ctx context.Context, watcher clientv3.Watcher, prefix string) (clientv3.WatchChan, error) {
	replies := watcher.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	reply := <-replies
	return replies, cmp.Or(reply.Err(), expect("created", reply.Created, true))
}

func checkEvent(event *clientv3.Event, revision int64) error {
	return cmp.Or(expect("revision of an event", event.Kv.ModRevision, revision),
		checkValue(event.Kv.Key, event.Kv.Value))
}

// events puts new keys, which each of the watchers gets on a stream of its own. Count is the number
// of their connections. With a rate, it also notes the time from each put's start to its events.
func events(b *bench) phase {
	var puts, received atomic.Int64
	var isBroken atomic.Bool
	began, first := time.Now(), b.currentRevision()+1
	receive := func(replies clientv3.WatchChan) {
		revision, reason := first, error(nil)
		for reply := range replies {
			reason = reply.Err()
			for _, event := range reply.Events {
				if b.Rate > 0 {
					b.noteDelay(time.Since(began), string(event.Kv.Key))
				}
				b.note(1, checkEvent(event, revision))
				revision = event.Kv.ModRevision + 1
			}
			received.Add(int64(len(reply.Events)))
		}
		b.note(0, errors.Join(errWatchEnded, reason))
		isBroken.Store(true)
	}
	awaitBacklog := func(limit int64) {
		for (puts.Load()-limit)*int64(b.Watchers) > received.Load() && !isBroken.Load() {
			time.Sleep(time.Millisecond)
		}
	}
	clients := b.dial(b.Watched, b.Count, "")
	for i := range b.Watchers {
		go receive(must(watchCreated(b.ctx, clientv3.NewWatcher(clients[i%len(clients)]), b.Prefix)))
	}
	write := b.repeatWrite(1, func(w *worker) (int, error) {
		if b.Rate == 0 {
			awaitBacklog(backlogMax)
		}
		n, err := b.putOne(w, fmt.Sprintf("%s%d-%d", b.Prefix, w.number, time.Since(began)))
		puts.Add(int64(n))
		return 0, err
	})
	return func(length time.Duration) {
		write(length)
		awaitBacklog(0)
	}
}

// noteDelay takes a key that ends with the time at which its put began.
func (b *bench) noteDelay(now time.Duration, key string) {
	put, err := strconv.ParseInt(key[strings.LastIndexByte(key, '-')+1:], 10, 64)
	b.note(0, err)
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.delays = append(b.delays, now-time.Duration(put))
}

// readUpdates watches from before the dataset's updates until it has them all.
func (b *bench) readUpdates(check func(*clientv3.Event) error, options ...clientv3.OpOption) phase {
	first := b.Data.Revision + 1
	options = append(options, clientv3.WithPrefix(), clientv3.WithRev(first))
	return b.repeat(func(w *worker) (int, error) {
		// A stream that is being closed could still be handed to the next watch of its Watcher.
		watcher := clientv3.NewWatcher(w.Client)
		defer watcher.Close()
		n := 0
		for reply := range watcher.Watch(b.ctx, b.Data.objectPrefix(), options...) {
			for _, event := range reply.Events {
				if err := cmp.Or(checkEvent(event, first+int64(n)), check(event)); err != nil {
					return 0, err
				}
				n++
			}
			if n >= b.Data.Updates || reply.Err() != nil {
				return n, cmp.Or(reply.Err(), expect("events", n, b.Data.Updates))
			}
		}
		return 0, errWatchEnded
	})
}

func catchUp(b *bench) phase {
	return b.readUpdates(func(event *clientv3.Event) error {
		return expect("has a previous value", event.PrevKv != nil, false)
	})
}

func catchUpWithPrevKV(b *bench) phase {
	return b.readUpdates(func(event *clientv3.Event) error {
		return cmp.Or(expect("previous version", event.PrevKv.GetVersion(), event.Kv.Version-1),
			checkValue(event.Kv.Key, event.PrevKv.GetValue()))
	}, clientv3.WithPrevKV())
}

// createWatches creates and cancels watches on streams that another watch keeps open.
func createWatches(b *bench) phase {
	for _, w := range b.workers {
		must(watchCreated(b.ctx, w, b.Prefix))
	}
	return b.repeat(func(w *worker) (int, error) {
		ctx, cancel := context.WithCancel(b.ctx)
		defer cancel()
		_, err := watchCreated(ctx, w, b.anyKey(w))
		return 1, err
	})
}
