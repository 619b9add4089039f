// The data that the reading loads share.

package main

import (
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	txnPutsMax  = 100
	txnBytesMax = 500_000
	fillTxnsMin = 200 // etcd shortens its log only after 100 entries, and a join needs that
)

// Only the loads "fill" and "updates" write these keys.
type dataset struct {
	Prefix    string `json:"prefix"`
	Objects   int    `json:"objects"`
	Updates   int    `json:"updates"` // of the first objects, one a revision; they are written last
	Large     int    `json:"large"`
	LargeSize int    `json:"large_size"`

	// "fill" sets these.
	Revision int64  `json:"revision"` // the last one before the updates
	Key      string `json:"key"`      // of one object
}

func (d dataset) objectPrefix() string { return d.Prefix + "pods/" }
func (d dataset) largePrefix() string  { return d.Prefix + "large/" }

func (d dataset) objectKeys() []string {
	keys := make([]string, d.Objects)
	for i := range keys {
		keys[i] = keyOf(d.objectPrefix(), i)
	}
	return keys
}

func (b *bench) valueFor(w *worker, key string, size int) string {
	value := newValue(w.random, key, size)
	b.bytesPut.Add(int64(len(key) + len(value)))
	return value
}

// putMany writes the keys that `key` gives for the numbers below n, in transactions.
func (b *bench) putMany(n, size int, key func(number int) string) {
	each := max(1, min(txnPutsMax, txnBytesMax/size, n/fillTxnsMin))
	b.share((n+each-1)/each, func(w *worker, turn int) (int, error) {
		var puts []clientv3.Op
		for number := turn * each; number < min(n, (turn+1)*each); number++ {
			name := key(number)
			puts = append(puts, clientv3.OpPut(name, b.valueFor(w, name, size)))
		}
		reply, err := w.Txn(b.ctx).Then(puts...).Commit()
		if err != nil {
			return 0, err
		}
		return len(puts), expect("replies of a transaction", len(reply.Responses), len(puts))
	})
}

func fill(b *bench) phase {
	return once(func() {
		data := &b.Data
		keys := data.objectKeys()
		if data.Large > 0 {
			b.putMany(data.Large, data.LargeSize, func(i int) string { return keyOf(data.largePrefix(), i) })
		}
		b.putMany(len(keys), b.Size, func(i int) string { return keys[i] })
		data.Revision, data.Key = b.currentRevision(), keys[len(keys)/2]
		b.share(data.Updates, func(w *worker, i int) (int, error) { return b.putOne(w, keys[i]) })
		if b.Keys != "" {
			enableAuth(b)
		}
	})
}
