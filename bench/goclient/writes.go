// The loads that write below their own prefix. Count is the number of keys.

package main

import (
	"cmp"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const compactionsPerSecond = 4 // of the length that is asked for; they take longer than that

func (b *bench) putOne(w *worker, key string) (int, error) {
	reply, err := w.Put(b.ctx, key, b.valueFor(w, key, b.Size))
	if err != nil {
		return 0, err
	}
	return 1, w.wrote(reply.Header.Revision)
}

// repeatWrite is repeat for a step that makes a fixed number of revisions. In the end it checks
// that the store has them all, and that its first keys below the prefix have good values.
func (b *bench) repeatWrite(revisionsEach int64, next step) phase {
	var expected atomic.Int64
	expected.Store(b.currentRevision())
	b.atLast(func() error {
		reply, err := b.workers[0].Get(b.ctx, b.Prefix, clientv3.WithPrefix(), clientv3.WithLimit(10))
		if err != nil {
			return err
		}
		for _, pair := range reply.Kvs {
			err = cmp.Or(err, checkValue(pair.Key, pair.Value))
		}
		return cmp.Or(err, expect("the store's revision", reply.Header.Revision, expected.Load()))
	})
	return b.repeat(func(w *worker) (int, error) {
		expected.Add(revisionsEach)
		return next(w)
	})
}

func (b *bench) anyKey(w *worker) string {
	return keyOf(b.Prefix, w.random.IntN(b.Count))
}

// ownKey is a key that no other worker writes.
func (b *bench) ownKey(w *worker) (int, string) {
	number := w.random.IntN(max(1, b.Count/b.Clients))*b.Clients + w.number
	return number, keyOf(b.Prefix, number)
}

func put(b *bench) phase {
	return b.repeatWrite(1, func(w *worker) (int, error) { return b.putOne(w, b.anyKey(w)) })
}

// txn is Kubernetes' update: a put if the key has the revision that the client knows.
func txn(b *bench) phase {
	revisions := make([]int64, b.Count+b.Clients)
	return b.repeatWrite(1, func(w *worker) (int, error) {
		number, key := b.ownKey(w)
		reply, err := w.Txn(b.ctx).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", revisions[number])).
			Then(clientv3.OpPut(key, b.valueFor(w, key, b.Size))).
			Else(clientv3.OpGet(key)).Commit()
		if err != nil {
			return 0, err
		}
		revisions[number] = reply.Header.Revision
		return 1, cmp.Or(expect("success", reply.Succeeded, true), w.wrote(reply.Header.Revision))
	})
}

func (b *bench) deleteOne(w *worker, key string) error {
	reply, err := w.Delete(b.ctx, key)
	if err != nil {
		return err
	}
	return cmp.Or(expect("deleted keys", reply.Deleted, 1), w.wrote(reply.Header.Revision))
}

func putAndDelete(b *bench) phase {
	return b.repeatWrite(2, func(w *worker) (int, error) {
		_, key := b.ownKey(w)
		if _, err := b.putOne(w, key); err != nil {
			return 0, err
		}
		return 2, b.deleteOne(w, key)
	})
}

// queue gives each worker a queue whose first item lies behind Count deleted ones.
func queue(b *bench) phase {
	prefixOf := func(worker int) string { return fmt.Sprintf("%s%d/", b.Prefix, worker) }
	b.putMany(b.Count*b.Clients, b.Size, func(i int) string { return keyOf(prefixOf(i/b.Count), i%b.Count) })
	must(b.workers[0].Delete(b.ctx, b.Prefix, clientv3.WithPrefix()))
	added := make([]int, b.Clients)
	return b.repeatWrite(2, func(w *worker) (int, error) {
		prefix := prefixOf(w.number)
		key := keyOf(prefix, b.Count+added[w.number])
		added[w.number]++
		if _, err := b.putOne(w, key); err != nil {
			return 0, err
		}
		reply, err := w.Get(b.ctx, prefix, clientv3.WithFirstKey()...)
		if err != nil {
			return 0, err
		}
		return 1, cmp.Or(checkPairs(reply.Kvs, []string{key}), b.deleteOne(w, key))
	})
}

// updatesWithCompactions updates a random third of the objects, compacts, and does so again.
func updatesWithCompactions(b *bench) phase {
	keys, first := b.Data.objectKeys(), b.workers[0]
	return func(length time.Duration) {
		for range int(math.Ceil(compactionsPerSecond * length.Seconds())) {
			order := first.random.Perm(len(keys))
			b.putMany(len(keys)/3, b.Size, func(i int) string { return keys[order[i]] })
			_, err := first.Compact(b.ctx, b.currentRevision(), clientv3.WithCompactPhysical())
			b.note(0, err)
		}
	}
}
