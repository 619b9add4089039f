package main

import (
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"os"
	"time"
)

const (
	leases      = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	tokenPath   = "/serviceaccounts/default/token"
	renewEvery  = 10 * time.Second
	microsecond = "2006-01-02T15:04:05.000000Z"
	zones       = 3

	nodeBody = `{"metadata":{"name":%[1]q,"labels":{"kubernetes.io/hostname":%[1]q,
		"kubernetes.io/os":"linux","topology.kubernetes.io/zone":"zone-%[2]d"}},
		"status":{"capacity":{"cpu":"32","memory":"128Gi","pods":"110"},
		"conditions":[{"type":"Ready","status":"True","lastHeartbeatTime":%[3]q}]}}`
	leaseBody = `{"metadata":{"name":%[1]q},
		"spec":{"holderIdentity":%[1]q,"leaseDurationSeconds":40,"renewTime":%[2]q}}`
	tokenBody = `{"spec":{"expirationSeconds":3607,
		"boundObjectRef":{"apiVersion":"v1","kind":"Pod","name":%q,"uid":%q}}}`
	eventBody = `{"metadata":{"generateName":"%[1]s."},"type":"Normal","reason":"Started","count":1,
		"involvedObject":{"kind":"Pod","name":%[1]q,"namespace":%[2]q,"uid":%[3]q},
		"message":"Started container app","source":{"component":"kubelet","host":%[4]q}}`
	statusBody = `{"status":{"phase":"Running","podIP":%[1]q,"podIPs":[{"ip":%[1]q}],
		"startTime":%[2]q,"conditions":[
		{"type":"PodReadyToStartContainers","status":"True","lastTransitionTime":%[2]q},
		{"type":"Initialized","status":"True","lastTransitionTime":%[2]q},
		{"type":"Ready","status":"True","lastTransitionTime":%[2]q},
		{"type":"ContainersReady","status":"True","lastTransitionTime":%[2]q}],
		"containerStatuses":[{"name":"app","ready":true,"started":true,"restartCount":0,
		"image":"example.com/app:1","imageID":"example.com/app@sha256:%064[3]x",
		"containerID":"containerd://%064[4]x","state":{"running":{"startedAt":%[2]q}}}]}}`
)

type podStage int

const (
	unseen podStage = iota
	running
	stopped
)

type node struct {
	client
	number  int
	name    string
	pods    map[string]podStage  // by UID; only the watch of pods uses it
	callers map[string]io.Closer // likewise
	forPods client               // likewise
	started int
}

func newNode(f *fleet, number int) *node {
	name := fmt.Sprintf("hollow-%d", number)
	transport := &http.Transport{TLSClientConfig: f.tls.Clone(), ForceAttemptHTTP2: true,
		DisableCompression: true, MaxConnsPerHost: 1}
	n := &node{client: client{f, transport, f.tokenPrefix + name},
		number: number, name: name, pods: map[string]podStage{}, callers: map[string]io.Closer{}}
	n.forPods = n.client
	if f.hasCallers() {
		n.forPods.transport = &serialTransport{tls: f.tls}
	}
	return n
}

func now(layout string) string { return time.Now().UTC().Format(layout) }

func (n *node) start() {
	n.send("POST", "/api/v1/nodes", nodeBody, n.name, n.number%zones, now(time.RFC3339))
	n.send("POST", leases, leaseBody, n.name, now(microsecond))
	go n.renewLease()
	go n.follow("nodes", "metadata.name", n.name, n.onNode)
	go n.follow("pods", "spec.nodeName", n.name, n.onPod)
}

func (n *node) renewLease() {
	if os.Getenv("HOLLOW_RENEWALS") == "off" { // for a server that valgrind slows down
		return
	}
	time.Sleep(time.Duration(rand.Int63n(int64(renewEvery))))
	for {
		begin := time.Now()
		n.send("PATCH", leases+"/"+n.name, `{"spec":{"renewTime":%q}}`, now(microsecond))
		seconds := time.Since(begin).Seconds()
		n.fleet.note(func(*counters) { n.fleet.renewals = append(n.fleet.renewals, seconds) })
		time.Sleep(renewEvery)
	}
}

func (n *node) onNode(_ bool, o *object) {
	for _, condition := range o.Status.Conditions {
		if condition.Type == "Ready" && condition.Status != "True" {
			n.fleet.note(func(c *counters) { c.Lost++ })
		}
	}
}

func (n *node) onPod(gone bool, pod *object) {
	m := &pod.Metadata
	home := "/api/v1/namespaces/" + m.Namespace
	if gone {
		delete(n.pods, m.UID)
	} else if m.DeletionTimestamp != "" && n.pods[m.UID] != stopped {
		n.pods[m.UID] = stopped
		n.stopCaller(m.UID)
		n.forPods.send("DELETE", home+"/pods/"+m.Name, `{"gracePeriodSeconds":0}`)
		n.fleet.note(func(c *counters) { c.Stopped++ })
	} else if pod.Status.Phase == "Pending" && n.pods[m.UID] == unseen {
		n.pods[m.UID] = running
		n.started++
		ip := fmt.Sprintf("10.%d.%d.%d", 128+n.number/256, n.number%256, n.started%256)
		if n.fleet.hasCallers() {
			n.startCaller(home, m.Name, m.UID)
		} else {
			n.forPods.send("POST", home+tokenPath, tokenBody, m.Name, m.UID)
		}
		n.forPods.send("POST", home+"/events", eventBody, m.Name, m.Namespace, m.UID, n.name)
		n.forPods.send("PATCH", home+"/pods/"+m.Name+"/status", statusBody, ip, now(time.RFC3339), 1,
			rand.Uint64())
		n.fleet.note(func(c *counters) { c.Started++ })
	}
}
