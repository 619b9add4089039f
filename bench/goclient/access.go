// Users, logins and new connections. Each user has a certificate with its name.

package main

import (
	"cmp"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	appUser  = "app"
	password = "only for this benchmark"
)

// enableAuth gives the user one role that reads all of /registry/, and one that writes there.
func enableAuth(b *bench) {
	const prefix = "/registry/"
	root := must(clientv3.New(b.config(b.Endpoints[0], "root")))
	must(root.UserAddWithOptions(b.ctx, "root", "", &clientv3.UserAddOptions{NoPassword: true}))
	must(root.UserGrantRole(b.ctx, "root", "root"))
	must(root.UserAdd(b.ctx, appUser, password))
	for role, right := range map[string]clientv3.PermissionType{
		"reader": clientv3.PermissionType(clientv3.PermRead),
		"writer": clientv3.PermissionType(clientv3.PermWrite),
	} {
		must(root.RoleAdd(b.ctx, role))
		must(root.RoleGrantPermission(b.ctx, role, prefix, clientv3.GetPrefixRangeEnd(prefix), right))
		must(root.UserGrantRole(b.ctx, appUser, role))
	}
	must(root.AuthEnable(b.ctx))
	_, err := b.workers[0].Get(b.ctx, "/elsewhere")
	check(expect("a get without the right", err, rpctypes.ErrPermissionDenied))
}

func getWithToken(b *bench) phase {
	token := must(b.workers[0].Authenticate(b.ctx, appUser, password)).Token
	clients := b.dial(b.Endpoints, min(b.Clients, b.Connections), token)
	for _, w := range b.workers {
		w.Client = clients[w.number%len(clients)]
	}
	return get(b)
}

func logIn(b *bench) phase {
	return b.repeat(func(w *worker) (int, error) {
		reply, err := w.Authenticate(b.ctx, appUser, password)
		if err != nil {
			return 0, err
		}
		return 1, expect("has a token", reply.Token != "", true)
	})
}

func connectAndGet(b *bench) phase {
	config, get := b.config(b.Endpoints[0], appUser), b.getOneOf(b.Data.objectKeys())
	return b.repeat(func(w *worker) (int, error) {
		client, err := clientv3.New(config)
		if err != nil {
			return 0, err
		}
		n, err := get(&worker{Client: client, random: w.random})
		return n, cmp.Or(err, client.Close())
	})
}
