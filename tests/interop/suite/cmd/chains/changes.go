package main

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net"
	"slices"
	"time"
)

// Tags of general names (RFC 5280, 4.2.1.6).
const (
	tagEmail      = 0x81
	tagHost       = 0x82
	tagDirectory  = 0xa4
	tagURI        = 0x86
	tagAddress    = 0x87
	tagRegistered = 0x88
)

// changes are the variations that apply to any one certificate of the case.
var changes = []variation{
	{"validity", func(g *generator, c *certificate) {
		near := now.Add(time.Duration(g.IntN(3)-1) * time.Second)
		c.NotBefore = pick(g, c.NotBefore, c.NotBefore, c.NotBefore, near, now.AddDate(2, 0, 0), now.AddDate(-70, 0, 0), time.Time{})
		c.NotAfter = pick(g, c.NotAfter, near, now.AddDate(0, -1, 0), now.AddDate(30, 0, 0), now.AddDate(7969, 0, 0))
	}},
	{"basic constraints", func(g *generator, c *certificate) {
		c.BasicConstraintsValid, c.IsCA, c.MaxPathLen, c.MaxPathLenZero = g.IntN(3) > 0, g.IntN(2) > 0, -1, false
	}},
	{"path length", func(g *generator, c *certificate) {
		length := must(asn1.Marshal(pick(g, 0, 0, 0, 1, 1, 1, 2, 2, 3, 255, 256, -2)))
		c.extend(19, pick(g, true, false), sequence(must(asn1.Marshal(true)), length))
	}},
	{"key usage", func(g *generator, c *certificate) {
		c.KeyUsage = pick(g, 0, x509.KeyUsageCertSign, x509.KeyUsageDigitalSignature, x509.KeyUsageCRLSign,
			x509.KeyUsageDecipherOnly, x509.KeyUsage(g.IntN(512)))
		if g.IntN(8) == 0 {
			c.extend(15, true, element(3, pick(g, []byte{0}, []byte{0, 0})))
		}
	}},
	{"extended key usage", func(g *generator, c *certificate) {
		usage := func(last int) []byte { return oid(1, 3, 6, 1, 5, 5, 7, 3, last) }
		usages := some(g, 3, usage(1), usage(2), usage(3), oid(2, 5, 29, 37, 0), oid(1, 2, 3, 4), oid(2, 16, 840, 1, 113730, 4, 1))
		c.extend(37, pick(g, true, false), sequence(usages...))
	}},
	{"names", names},
	{"name constraints", constraints},
	{"names and constraints", func(g *generator, c *certificate) { names(g, g.path[0]); constraints(g, c) }},
	{"host", func(g *generator, _ *certificate) {
		names(g, g.path[0])
		g.host = pick(g, "db.a.example", "DB.A.Example", "db.a.example.", "a.example", "x.db.a.example", "d_b.a.example",
			"leaf", "localhost", "192.0.2.7", "::ffff:192.0.2.7", "2001:db8::7")
	}},
	{"unknown extension", func(g *generator, c *certificate) {
		id := pick(g, asn1.ObjectIdentifier{1, 2, 3, 4}, asn1.ObjectIdentifier{1, 2, 3, 5}, asn1.ObjectIdentifier{2, 5, 29, 18})
		extension := pkix.Extension{Id: id, Critical: pick(g, true, false), Value: sequence()}
		c.ExtraExtensions = append(slices.Clone(c.ExtraExtensions), extension)
	}},
	{"policies", policies},
	{"policies of all", func(g *generator, _ *certificate) {
		for _, c := range g.path {
			policies(g, c)
		}
	}},
	{"version 1", func(g *generator, c *certificate) {
		c.version1, c.NotAfter = true, now.AddDate(0, pick(g, 1, 1, -1), 0)
	}},
	{"key ids", func(g *generator, c *certificate) {
		c.AuthorityKeyId, c.SubjectKeyId = pick(g, []byte{}, []byte{1}, []byte{2}), pick(g, nil, []byte{1}, []byte{2})
		if g.IntN(6) == 0 {
			c.extend(14, true, element(4, []byte{1}))
		}
	}},
	{"key", func(g *generator, c *certificate) { c.key = pick(g, g.keys.rare...) }},
	{"signature", func(g *generator, c *certificate) {
		c.issuer.key = pick(g, c.issuer.key, pick(g, g.keys.rare...), g.keys.rare[len(g.keys.rare)-1])
		c.hash = pick(g, crypto.SHA1, crypto.SHA256, crypto.SHA384, crypto.SHA512)
		c.pss, c.saltBytes = pick(g, true, false), pick(g, 0, 0, 0, 24)
	}},
	{"broken signature", func(_ *generator, c *certificate) { c.brokenSig = true }},
	{"serial number", func(g *generator, c *certificate) { c.negativeSerial = pick(g, true, false) }},
	{"subject", func(g *generator, c *certificate) {
		attribute := func(kind int) []byte {
			// UTF8, Printable, T61, IA5, BMP, Numeric and Universal strings, and an octet string.
			tag := pick[byte](g, 12, 12, 19, 19, 20, 22, 30, 30, 18, 28, 4)
			text := pick(g, "root", "root", "\x00r\x00o\x00o\x00t", "root\x00\x00", "ann", "a_b@", "*&", "12", "j\xf6rg", "jörg", "\xd8\x00", "")
			return element(0x31, sequence(oid(2, 5, 4, kind), element(tag, []byte(text))))
		}
		c.RawSubject = sequence(some(g, 2, attribute(3), attribute(3), attribute(10), attribute(11))...)
	}},
}

func text(tag byte, value string) []byte { return element(tag, []byte(value)) }

func names(g *generator, c *certificate) {
	address := net.ParseIP("192.0.2.7")
	list := some(g, 3, text(tagHost, "db.a.example"), text(tagHost, "DB.a.EXAMPLE"), text(tagHost, "*.a.example"),
		text(tagHost, "a.example"), text(tagHost, "db.b.example"), text(tagHost, "localhost"), text(tagHost, "d_b.a.example"),
		element(tagAddress, address.To4()), element(tagAddress, net.ParseIP("2001:db8::7")),
		text(tagEmail, "ann@a.example"), text(tagURI, "spiffe://a.example/ann"))
	if g.IntN(3) == 0 {
		list = append(list, pick(g, text(tagHost, "*.example"), text(tagHost, "*"), text(tagHost, "d*.a.example"),
			text(tagHost, "db.*.example"), text(tagHost, "*.*.example"), text(tagHost, "db.a.example."), text(tagHost, ".a.example"),
			text(tagHost, "db..example"), text(tagHost, "192.0.2.7"), text(tagHost, ""), text(tagHost, "dö.a.example"),
			text(tagHost, "d b.a.example"), text(tagEmail, "ann"), text(tagEmail, "jörg@a.example"), text(tagURI, "urn:ann"),
			text(tagURI, "https://a..example/"), text(tagURI, "https://ann@a.example:443/"), text(tagEmail, "@a.example"),
			text(tagURI, "spiffe://192.0.2.7/ann"), element(tagAddress, address), element(tagAddress, address[:5]),
			element(tagRegistered, []byte{42, 3})))
	}
	c.extend(17, g.IntN(5) == 0, sequence(list...))
}

func constraints(g *generator, c *certificate) {
	network := func(cidr string) []byte {
		_, n, err := net.ParseCIDR(cidr)
		check(err)
		return element(tagAddress, n.IP, n.Mask)
	}
	subtrees := func(tag byte, countMax int) []byte {
		bases := some(g, countMax, text(tagHost, "example"), text(tagHost, "a.example"), text(tagHost, ".a.example"),
			text(tagHost, "A.Example"), text(tagHost, "db.a.example"), text(tagHost, "b.a.example"), text(tagHost, "b.example"),
			network("192.0.2.0/24"), network("198.51.100.0/24"), network("0.0.0.0/0"), network("2001:db8::/32"), network("::/0"))
		if g.IntN(5) == 0 {
			bases = append(bases, pick(g, text(tagHost, ""), text(tagHost, "a.example."), text(tagHost, "*.a.example"),
				text(tagEmail, "a.example"), text(tagEmail, "ann@b.example"), text(tagURI, "a.example"), text(tagURI, ".b.example"),
				element(tagDirectory, sequence()), element(tagRegistered, []byte{42, 3}),
				element(tagAddress, []byte{192, 0, 2, 0, 255, 0, 255, 0})))
		}
		if bases == nil {
			return nil
		}
		for i := range bases {
			bases[i] = sequence(bases[i])
		}
		return element(tag, bases...)
	}
	c.extend(30, pick(g, true, false), sequence(subtrees(0xa0, 3), subtrees(0xa1, 1)))
}

func policies(g *generator, c *certificate) {
	first, second, every := oid(1, 2, 3, 1), oid(1, 2, 3, 2), oid(2, 5, 29, 32, 0)
	skip := func(tag byte) []byte { return element(tag, []byte{byte(g.IntN(3))}) }
	critical := func() bool { return g.IntN(20) == 0 }
	if list := some(g, 3, sequence(first), sequence(second), sequence(every)); list != nil {
		c.extend(32, critical(), sequence(list...))
	}
	if g.IntN(2) == 0 {
		c.extend(36, critical(), sequence(pick(g, skip(0x80), skip(0x80), nil), pick(g, skip(0x81), nil)))
	}
	if g.IntN(4) == 0 {
		c.extend(33, critical(), sequence(sequence(pick(g, first, first, second, second, every), pick(g, first, second))))
	}
	if g.IntN(4) == 0 {
		c.extend(54, critical(), skip(2))
	}
}
