// Keys and values. A value ends with a checksum of its key and itself, so any reader can check it.

package main

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strconv"
	"strings"
)

// These are the texts of bench/objects.c, which compress a little worse than real objects do.
// @ stands for one of the object's own names, ~ for a name that occurs only there, and # for
// eight hexadecimal digits.
const podHead = `{"kind":"Pod","apiVersion":"v1","metadata":{"name":"@-@-#","namespace":"@",` +
	`"uid":"####","labels":{"app.kubernetes.io/name":"@","app.kubernetes.io/part-of":` +
	`"@","pod-template-hash":"#"},"ownerReferences":[{"apiVersion":"apps/v1","kind":` +
	`"ReplicaSet","name":"@-#","uid":"####","controller":true}]},"parts":[`

var podParts = []string{
	`{"name":"@","image":"registry.example.com/@/~@:########","args":["--~=@"],` +
		`"resources":{"requests":{"cpu":"100m","memory":"128Mi"}},"readinessProbe":{` +
		`"httpGet":{"path":"/@","port":8080,"scheme":"HTTP"},"timeoutSeconds":1,` +
		`"periodSeconds":10,"successThreshold":1,"failureThreshold":3},` +
		`"terminationMessagePath":"/dev/termination-log","imagePullPolicy":"IfNotPresent"},`,
	`{"name":"@_~","valueFrom":{"configMapKeyRef":{"name":"@","key":"@.~.~","optional":true}}},`,
	`{"name":"@_~","value":"https://~.@.svc/~/~?~=#"},`,
	`{"name":"@","mountPath":"/var/lib/@/~/~-#","readOnly":true,"recursiveReadOnly":"Disabled"},`,
	`{"k:{\"name\":\"@_~\"}":{".":{},"f:name":{},"f:valueFrom":{".":{},"f:configMapKeyRef":{}}},` +
		`"k:{\"mountPath\":\"/@/~\"}":{".":{},"f:mountPath":{},"f:name":{}}},`,
	`{"type":"@","status":"True","lastProbeTime":null,"lastTransitionTime":"#",` +
		`"reason":"~","message":"~ @"},`,
	`{"name":"@","state":{"running":{"startedAt":"#"}},"lastState":{},"ready":true,` +
		`"restartCount":0,"containerID":"containerd://########"},`,
}

const (
	letters        = "aeioubcdglmnprst"
	digits         = "0123456789abcdef"
	wordBytes      = 8
	recurringNames = 8 // in one value
)

// appendWord appends the lowest 32 bits as eight characters, the highest first.
func appendWord(out []byte, bits uint32, alphabet string) []byte {
	for shift := 4 * (wordBytes - 1); shift >= 0; shift -= 4 {
		out = append(out, alphabet[bits>>shift&15])
	}
	return out
}

// keyOf gives keys that sort by their numbers, and end with a name that depends on the prefix.
func keyOf(prefix string, number int) string {
	const sevenDigits = 10_000_000
	key := append([]byte(prefix), strconv.Itoa(sevenDigits + number)[1:]...)
	name := crc32.ChecksumIEEE(key)
	key = appendWord(append(key, '-'), name, letters)
	return string(key[:len(key)-int(name%(wordBytes/2))])
}

func checksum(key, body []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(key), crc32.IEEETable, body)
}

// newValue returns a pod's JSON, cut off at a length that is within a quarter of the size.
func newValue(random *rand.Rand, key string, size int) string {
	length := size*3/4 + random.IntN(size/2+1) - wordBytes
	var names [recurringNames]uint32
	for i := range names {
		names[i] = random.Uint32()
	}
	out := make([]byte, 0, length+2*len(podParts[0]))
	for text := podHead; len(out) < length; {
		at := strings.IndexAny(text, "@~#")
		if at < 0 {
			out, text = append(out, text...), podParts[random.IntN(len(podParts))]
			continue
		}
		out = append(out, text[:at]...)
		switch text[at] {
		case '@':
			out = appendWord(out, names[random.IntN(len(names))], letters)
		case '~':
			out = appendWord(out, random.Uint32(), letters)
		case '#':
			out = appendWord(out, random.Uint32(), digits)
		}
		text = text[at+1:]
	}
	return string(appendWord(out[:length], checksum([]byte(key), out[:length]), digits))
}

func checkValue(key, value []byte) error {
	var sum [wordBytes]byte
	end := len(value) - wordBytes
	if end < 0 || string(value[end:]) != string(appendWord(sum[:0], checksum(key, value[:end]), digits)) {
		return fmt.Errorf("%s has a wrong value of %d bytes", key, len(value))
	}
	return nil
}
