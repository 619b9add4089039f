// Alternative names, hosts and name constraints. They come from a small stock, so they often meet.

package main

import (
	"crypto/x509"
	"encoding/asn1"
	"net"
	"net/netip"
	"strings"
)

func (a *arrangement) domain() string {
	domain := pick(a, "store", "store", "store.example")
	if a.oneIn(6) {
		return pick(a, "", ".", "*", "10.0.0.1", domain+".", "m1."+domain+".", "*."+domain+".",
			"m1.."+domain, "."+domain, "m*."+domain, "*.*."+domain, "m1.*."+domain, "-m."+domain,
			"m_1."+domain, "m 1."+domain, "xn--m-1."+domain)
	}
	domain = pick(a, "", "m1.", "m1.", "m2.", "*.", "*.", "a.m1.", "re") + domain
	return pick(a, domain, domain, strings.ToUpper(domain))
}

func (a *arrangement) address() string {
	return pick(a, "10.0.0.1", "10.0.0.1", "10.128.0.1", "192.168.0.1", "fd00::1", "::1")
}

func (a *arrangement) host() string {
	if a.oneIn(4) {
		return pick(a, a.address(), a.address(), "["+a.address()+"]", "::ffff:10.0.0.1",
			pick(a, "010.0.0.1", "10.0.0.1.", "FD00:0::0001", "fd00::1%eth0", "[]", "[store]", "é.store"))
	}
	return a.domain() + pick(a, "", "", "", ".")
}

// hostToDial mostly finds a host that the leaf is for. Only OpenSSL matches the last resort.
func (a *arrangement) hostToDial(leaf *x509.Certificate) string {
	for range 40 {
		if host := a.host(); leaf.VerifyHostname(host) == nil && host[0] != '[' {
			return host
		}
	}
	return ".store"
}

func ipName(address string) []byte { return tagged(ipTag, netip.MustParseAddr(address).AsSlice()) }

func directoryName(common string) []byte {
	return tagged(directoryTag, name{asn1.TagUTF8String, common}.encode())
}

func (a *arrangement) altName() []byte {
	return a.nameOfType(pick[byte](a, dnsTag, dnsTag, dnsTag, dnsTag, ipTag, ipTag, emailTag, uriTag))
}

func (a *arrangement) nameOfType(tag byte) []byte {
	switch tag {
	case ipTag:
		return ipName(a.address())
	case emailTag:
		return text(tag, pick(a, "ann@", "ann@", "Ann@", "bob.b@")+a.domain())
	case uriTag:
		return text(tag, pick(a, "spiffe://", "https://ann@")+a.domain()+pick(a, "", "/a", ":443/?b"))
	case directoryTag:
		return directoryName("other")
	}
	return text(tag, a.domain())
}

func (a *arrangement) oddName() []byte {
	return pick(a, text(dnsTag, "é.store"), text(dnsTag, "m1.store\x00.example"), text(ipTag, "12345"),
		text(emailTag, pick(a, "store", "@store", "a..b@store", "a b@store", "é@store")),
		text(uriTag, pick(a, "urn:a:b", "https://[::1]/", "https://store/%zz", ":a", "https://store:x")),
		directoryName("other"))
}

func (a *arrangement) subtree(tag byte) []byte {
	switch {
	case tag == ipTag && a.oneIn(15):
		return sequence(text(tag, pick(a, "\x0a\x00\x00\x00", "\x0a\x00\x00\x00\xff\x00\xff\x00")))
	case tag == ipTag:
		_, network, _ := net.ParseCIDR(pick(a, "10.0.0.0/8", "10.0.0.0/9", "0.0.0.0/0", "fd00::/8", "::/0"))
		return sequence(tagged(tag, network.IP, network.Mask))
	case tag == directoryTag:
		return sequence(directoryName(pick(a, "leaf", "other")))
	case a.oneIn(8):
		return sequence(text(tag, a.domain()))
	case tag == emailTag && a.oneIn(2):
		return sequence(text(tag, "ann@"+pick(a, "store", "M1.store")))
	}
	return sequence(text(tag, pick(a, "store", ".store", "m1.store", "Store.example", "example")))
}

// constrainNames gives a CA constraints, and some certificate names that are mostly of their type.
func constrainNames(a *arrangement) {
	tag := pick[byte](a, dnsTag, dnsTag, dnsTag, ipTag, ipTag, emailTag, uriTag, directoryTag)
	subtree := func() []byte { return a.subtree(pick(a, tag, tag, tag, dnsTag)) }
	permitted, excluded := tagged(0xa0, a.some(subtree)), tagged(0xa1, a.some(subtree))
	ca := a.anyCA()
	ca.extensions[nameConstraints] = pick(a, sequence(permitted), sequence(excluded), sequence(permitted, excluded))
	ca.critical = pick(a, "", nameConstraints)
	pick(a, a.leaf, a.anyOne()).extensions[altNames] = sequence(a.nameOfType(tag), pick(a, nil, nil, nil, a.altName(), a.oddName()))
}
