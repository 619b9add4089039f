// The loads of the JSON gateway, over HTTP/1.1 with a lasting connection for each worker.

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

type gatewayReply struct {
	Header struct {
		Revision int64 `json:",string"`
	}
	Kvs []struct{ Key, Value []byte }
}

type gatewayCall func(path string, fields map[string][]byte) (gatewayReply, error)

func (b *bench) gateway() gatewayCall {
	client := http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: b.Clients}, Timeout: patience}
	return func(path string, fields map[string][]byte) (reply gatewayReply, err error) {
		response, err := client.Post(b.Endpoints[0]+path, "application/json",
			bytes.NewReader(must(json.Marshal(fields))))
		if err != nil {
			return reply, err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			return reply, fmt.Errorf("%s: %s, %v: %.200s", path, response.Status, err, body)
		}
		err = json.Unmarshal(body, &reply)
		return reply, err
	}
}

func (b *bench) gatewayRange(n int) phase {
	call, keys := b.gateway(), b.Data.objectKeys()
	return b.repeat(func(w *worker) (int, error) {
		wanted, end := w.someOf(keys, n)
		fields := map[string][]byte{"key": []byte(wanted[0])}
		if n > 1 {
			fields["range_end"] = []byte(end)
		}
		reply, err := call("/v3/kv/range", fields)
		if err != nil {
			return 0, err
		}
		var pairs []*mvccpb.KeyValue
		for _, pair := range reply.Kvs {
			pairs = append(pairs, &mvccpb.KeyValue{Key: pair.Key, Value: pair.Value})
		}
		return 1, checkPairs(pairs, wanted)
	})
}

func gatewayGet(b *bench) phase  { return b.gatewayRange(1) }
func gatewayList(b *bench) phase { return b.gatewayRange(b.Count) }

func gatewayPut(b *bench) phase {
	call := b.gateway()
	return b.repeatWrite(1, func(w *worker) (int, error) {
		key := b.anyKey(w)
		reply, err := call("/v3/kv/put",
			map[string][]byte{"key": []byte(key), "value": []byte(b.valueFor(w, key, b.Size))})
		if err != nil {
			return 0, err
		}
		return 1, w.wrote(reply.Header.Revision)
	})
}
