// Shortcuts that nodes with callers take, since their run has millions of requests and events.

package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"net/http"
	"time"
)

const idleMax = time.Minute // the server closes a connection that is idle for longer than five

// A serialTransport sends one HTTP/1.1 request at a time, without goroutines of its own.
type serialTransport struct {
	tls      *tls.Config
	conn     *tls.Conn
	buffers  *bufio.ReadWriter
	lastUsed time.Time
}

func (t *serialTransport) RoundTrip(request *http.Request) (answer *http.Response, err error) {
	if time.Since(t.lastUsed) > idleMax {
		if t.conn != nil {
			t.conn.Close()
		}
		if t.conn, err = tls.Dial("tcp", request.URL.Host, t.tls); err != nil {
			return nil, err
		}
		t.buffers = bufio.NewReadWriter(bufio.NewReader(t.conn), bufio.NewWriter(t.conn))
	}
	t.lastUsed = time.Now()
	if err = request.Write(t.buffers.Writer); err != nil {
		return nil, err
	}
	if err = t.buffers.Flush(); err != nil {
		return nil, err
	}
	return http.ReadResponse(t.buffers.Reader, request)
}

// firstString returns the first string with this key in compact JSON, or "".
func firstString(text []byte, key string) string {
	_, rest, _ := bytes.Cut(text, []byte(`"`+key+`":"`))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(value)
}

// skimPodEvents is readEvents without a decoder. A pod's name and UID must precede its owner's, or
// else the request for its token fails.
func skimPodEvents(stream io.Reader, version string, handle func(gone bool, o *object)) string {
	for lines := bufio.NewReaderSize(stream, 64<<10); ; {
		text, err := lines.ReadSlice('\n')
		if err != nil {
			return version
		}
		kind := firstString(text, "type")
		if kind == "ERROR" {
			return ""
		}
		version = firstString(text, "resourceVersion")
		if kind != "BOOKMARK" {
			var pod object
			m := &pod.Metadata
			m.Name, m.Namespace = firstString(text, "name"), firstString(text, "namespace")
			m.UID, m.DeletionTimestamp = firstString(text, "uid"), firstString(text, "deletionTimestamp")
			pod.Status.Phase = firstString(text, "phase")
			handle(kind == "DELETED", &pod)
		}
	}
}
