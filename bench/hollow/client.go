package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"strings"
	"time"
)

// A client is one connection with one identity.
type client struct {
	fleet     *fleet
	transport http.RoundTripper
	token     string
}

type object struct {
	Metadata struct{ Name, Namespace, UID, ResourceVersion, DeletionTimestamp string }
	Status   struct {
		Phase      string
		Conditions []struct{ Type, Status string }
	}
}

// pause waits for one to three seconds, so that the nodes do not retry together.
func pause() { time.Sleep(time.Second + time.Duration(rand.Int63n(int64(2*time.Second)))) }

// open returns the body of a successful response, or nil and the status, which is 0 without a
// response. It counts every failure except 404 and 409, which a race or a retry can cause.
// With callers, those count too.
func (c *client) open(method, path, body string) (io.ReadCloser, int) {
	request, err := http.NewRequest(method, c.fleet.url+path, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	answer, err := c.transport.RoundTrip(request)
	status, why := 0, fmt.Sprint(err)
	if err == nil {
		if status = answer.StatusCode; status < 300 {
			return answer.Body, status
		}
		text, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		why = string(text)
	}
	if c.fleet.hasCallers() || (status != http.StatusNotFound && status != http.StatusConflict) {
		c.fleet.note(func(n *counters) {
			n.Failed++
			n.Failure = fmt.Sprintf("%s %s: %d %.300s", method, path, status, why)
		})
	}
	return nil, status
}

// send retries a request after a lost connection, a 429 or a server error.
func (c *client) send(method, path, format string, values ...any) {
	for body := fmt.Sprintf(format, values...); ; pause() {
		answer, status := c.open(method, path, body)
		if answer != nil {
			io.Copy(io.Discard, answer)
			answer.Close()
		}
		if status != 0 && status != http.StatusTooManyRequests && status < 500 {
			return
		}
	}
}

// follow watches the objects that a field selects, and resumes after each interruption.
func (c *client) follow(plural, field, value string, handle func(gone bool, o *object)) {
	path := fmt.Sprintf("/api/v1/%s?watch=1&allowWatchBookmarks=true&fieldSelector=%s%%3D%s",
		plural, field, value)
	read := readEvents
	if plural == "pods" && c.fleet.hasCallers() {
		read = skimPodEvents
	}
	for version := ""; ; pause() {
		if stream, _ := c.open(http.MethodGet, path+"&resourceVersion="+version, ""); stream != nil {
			c.fleet.note(func(n *counters) { n.Watching++ })
			version = read(stream, version, handle)
			c.fleet.note(func(n *counters) { n.Watching-- })
			stream.Close()
		}
	}
}

// readEvents returns the version from which the next watch starts: "" for the current state.
func readEvents(stream io.Reader, version string, handle func(gone bool, o *object)) string {
	for decoder := json.NewDecoder(stream); ; {
		var event struct {
			Type   string
			Object object
		}
		err := decoder.Decode(&event)
		if event.Type == "ERROR" { // its Status does not decode as an object
			return ""
		}
		if err != nil {
			return version
		}
		version = event.Object.Metadata.ResourceVersion
		if event.Type != "BOOKMARK" {
			handle(event.Type == "DELETED", &event.Object)
		}
	}
}
