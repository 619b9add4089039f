package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
)

var podSelectors = []string{"fieldSelector=metadata.name", "labelSelector=reader"}

// ownTransport returns a new connection from one of 65,536 loopback addresses for each node.
// HTTP/1.1 and HTTP/2 take turns.
func (n *node) ownTransport(serial int) *http.Transport {
	source := net.IPv4(127, byte(1+n.number%250), byte(serial>>8), byte(serial))
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: source}}
	return &http.Transport{TLSClientConfig: n.fleet.tls.Clone(), DialContext: dialer.DialContext,
		ForceAttemptHTTP2: serial%2 == 0, DisableCompression: true, DisableKeepAlives: true}
}

// startCaller acts as a pod's program: it uses the pod's token for a watch with a selector of its
// own, which stays open until stopCaller.
func (n *node) startCaller(home, name, uid string) {
	answer, _ := n.forPods.open("POST", home+tokenPath, fmt.Sprintf(tokenBody, name, uid))
	if answer == nil {
		return
	}
	// After an error the token is empty, and the watch counts as a failed request.
	text, _ := io.ReadAll(answer)
	answer.Close()

	caller := client{n.fleet, n.transport, firstString(text, "token")}
	if every := n.fleet.connectEvery; n.started%every == 0 {
		caller.transport = n.ownTransport(n.started / every)
	}
	selector := podSelectors[n.started%len(podSelectors)] + "%3D" + name
	if watch, _ := caller.open("GET", home+"/configmaps?watch=1&"+selector, ""); watch != nil {
		n.callers[uid] = watch
	}
}

func (n *node) stopCaller(uid string) {
	if watch := n.callers[uid]; watch != nil {
		watch.Close()
		delete(n.callers, uid)
	}
}
