package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
)

// runCalls makes the calls that its input names. bench/faults/callers.py describes the lines.
func runCalls(endpoints []string) {
	client := dial(endpoints)
	for {
		var id, verb, key string
		var seconds time.Duration
		if _, err := fmt.Scanln(&id, &verb, &key, &seconds); err != nil {
			return
		}
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), seconds*time.Second)
			defer cancel()
			line := id
			if err := call(ctx, client, id, verb, key); err != nil {
				if deadline, _ := ctx.Deadline(); !time.Now().Before(deadline) {
					line += " no answer:"
				}
				line += fmt.Sprintf(" %q", err)
			}
			fmt.Println(line)
		}()
	}
}

func call(ctx context.Context, client *clientv3.Client, id, verb, key string) (err error) {
	switch verb {
	case "put":
		_, err = client.Put(ctx, key, "v")
	case "get":
		_, err = client.Get(ctx, key)
	case "watch":
		// Watches with the same metadata would share a stream, and so a member.
		err = watchUntilLast(metadata.AppendToOutgoingContext(ctx, "watch", id), client, key)
	case "health":
		err = checkHealth(ctx, key)
	default:
		err = maintain(ctx, verb, key)
	}
	return err
}

func watchUntilLast(ctx context.Context, client *clientv3.Client, prefix string) error {
	for reply := range client.Watch(clientv3.WithRequireLeader(ctx), prefix, clientv3.WithPrefix(),
		clientv3.WithRev(1)) {
		if reply.Err() != nil {
			return reply.Err()
		}
		for _, event := range reply.Events {
			if strings.HasSuffix(string(event.Kv.Key), "/last") {
				return nil
			}
		}
	}
	return errors.New("the channel was closed")
}

// maintain asks for a status or a snapshot on a new connection, as a command does.
func maintain(ctx context.Context, verb, endpoint string) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
	check(err)
	defer client.Close()
	if verb == "status" {
		_, err = client.Status(ctx, endpoint) // like kubeadm, it ignores the list of errors
		return err
	}
	snapshot, err := client.Snapshot(ctx)
	if err == nil {
		_, err = io.Copy(io.Discard, snapshot)
	}
	return err
}

// checkHealth does without etcd's client, since the kubelet neither names a version nor retries.
func checkHealth(ctx context.Context, endpoint string) error {
	link, err := grpc.NewClient(strings.TrimPrefix(endpoint, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	defer link.Close()
	reply, err := health.NewHealthClient(link).Check(ctx, &health.HealthCheckRequest{},
		grpc.WaitForReady(true))
	if err == nil && reply.Status != health.HealthCheckResponse_SERVING {
		return errors.New(reply.Status.String())
	}
	return err
}
