// The loads that read the dataset. Count is the number of keys in a reply.

package main

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// checkPairs checks that the pairs have exactly these keys, and good values.
func checkPairs(pairs []*mvccpb.KeyValue, keys []string) error {
	if len(pairs) != len(keys) {
		return expect("keys", len(pairs), len(keys))
	}
	for i, pair := range pairs {
		if string(pair.Key) != keys[i] {
			return expect("key", string(pair.Key), keys[i])
		}
		if err := checkValue(pair.Key, pair.Value); err != nil {
			return err
		}
	}
	return nil
}

// someOf returns n neighboring keys, and the end of their range.
func (w *worker) someOf(keys []string, n int) ([]string, string) {
	first := w.random.IntN(len(keys) - n + 1)
	return keys[first : first+n], keys[first+n-1] + "\x00"
}

func (b *bench) getOneOf(keys []string, options ...clientv3.OpOption) step {
	return func(w *worker) (int, error) {
		wanted, _ := w.someOf(keys, 1)
		reply, err := w.Get(b.ctx, wanted[0], options...)
		if err != nil {
			return 0, err
		}
		return 1, checkPairs(reply.Kvs, wanted)
	}
}

func get(b *bench) phase {
	return b.repeat(b.getOneOf(b.Data.objectKeys()))
}

func getSerializable(b *bench) phase {
	return b.repeat(b.getOneOf(b.Data.objectKeys(), clientv3.WithSerializable()))
}

func getLarge(b *bench) phase {
	var keys []string
	for i := range b.Data.Large {
		keys = append(keys, keyOf(b.Data.largePrefix(), i))
	}
	return b.repeat(b.getOneOf(keys))
}

func (b *bench) listAmong(keys []string, check func([]*mvccpb.KeyValue, []string) error,
	options ...clientv3.OpOption) phase {
	return b.repeat(func(w *worker) (int, error) {
		wanted, end := w.someOf(keys, b.Count)
		reply, err := w.Get(b.ctx, wanted[0], append(slices.Clip(options), clientv3.WithRange(end))...)
		if err != nil {
			return 0, err
		}
		return 1, check(reply.Kvs, wanted)
	})
}

func list(b *bench) phase {
	return b.listAmong(b.Data.objectKeys(), checkPairs)
}

// listOld reads keys that have been updated since.
func listOld(b *bench) phase {
	check := func(pairs []*mvccpb.KeyValue, keys []string) error {
		if slices.ContainsFunc(pairs, func(pair *mvccpb.KeyValue) bool { return pair.Version != 1 }) {
			return errors.New("a list at an old revision has a later version")
		}
		return checkPairs(pairs, keys)
	}
	return b.listAmong(b.Data.objectKeys()[:b.Data.Updates], check, clientv3.WithRev(b.Data.Revision))
}

func listKeys(b *bench) phase {
	check := func(pairs []*mvccpb.KeyValue, keys []string) error {
		return expect("only the keys", slices.EqualFunc(pairs, keys, func(pair *mvccpb.KeyValue, key string) bool {
			return string(pair.Key) == key && len(pair.Value) == 0
		}), true)
	}
	return b.listAmong(b.Data.objectKeys(), check, clientv3.WithKeysOnly())
}

func listSorted(b *bench) phase {
	check := func(pairs []*mvccpb.KeyValue, keys []string) error {
		if !slices.IsSortedFunc(pairs, func(x, y *mvccpb.KeyValue) int { return bytes.Compare(x.Value, y.Value) }) {
			return errors.New("a list is not sorted by value")
		}
		slices.SortFunc(pairs, func(x, y *mvccpb.KeyValue) int { return bytes.Compare(x.Key, y.Key) })
		return checkPairs(pairs, keys)
	}
	return b.listAmong(b.Data.objectKeys(), check, clientv3.WithSort(clientv3.SortByValue, clientv3.SortAscend))
}

// page reads from some key to the end of the objects, with a limit, as Kubernetes does.
func page(b *bench) phase {
	keys := b.Data.objectKeys()
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(b.Data.objectPrefix()))
	return b.repeat(func(w *worker) (int, error) {
		rest := keys[w.random.IntN(len(keys)-b.Count):]
		reply, err := w.Get(b.ctx, rest[0], end, clientv3.WithLimit(int64(b.Count)))
		if err != nil {
			return 0, err
		}
		return 1, cmp.Or(checkPairs(reply.Kvs, rest[:b.Count]), expect("more", reply.More, true),
			expect("count", int(reply.Count), len(rest)))
	})
}

func count(b *bench) phase {
	keys := b.Data.objectKeys()
	return b.repeat(func(w *worker) (int, error) {
		wanted, end := w.someOf(keys, b.Count)
		reply, err := w.Get(b.ctx, wanted[0], clientv3.WithRange(end), clientv3.WithCountOnly())
		if err != nil {
			return 0, err
		}
		return 1, expect("count", int(reply.Count), b.Count)
	})
}

// rangeStream reads all objects.
func rangeStream(b *bench) phase {
	keys := b.Data.objectKeys()
	return b.repeat(func(w *worker) (int, error) {
		chunks, err := w.GetStream(b.ctx, b.Data.objectPrefix(), clientv3.WithPrefix())
		if err != nil {
			return 0, err
		}
		rest := keys
		for chunk := range chunks {
			if err = cmp.Or(err, chunk.Err()); err == nil {
				n := min(len(chunk.Kvs), len(rest))
				err, rest = checkPairs(chunk.Kvs, rest[:n]), rest[n:]
			}
		}
		return 1, cmp.Or(err, expect("missing keys", len(rest), 0))
	})
}

// hashKV checks only that the hash stays the same, because each store has its own revisions.
func hashKV(b *bench) phase {
	revision := b.currentRevision()
	first := must(b.workers[0].HashKV(b.ctx, b.Endpoints[0], revision))
	return b.repeat(func(w *worker) (int, error) {
		reply, err := w.HashKV(b.ctx, b.Endpoints[0], revision)
		if err != nil {
			return 0, err
		}
		return 1, cmp.Or(expect("hash", reply.Hash, first.Hash),
			expect("revision of the hash", reply.HashRevision, revision))
	})
}
