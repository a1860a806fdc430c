package main

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"slices"
	"strings"
)

// deviation returns the reason why we must refuse a leaf for which Go has found these chains, or "" if we must accept
// it. Each reason appears in a row of contract/deviations.tsv.
func deviation(chains [][]*x509.Certificate, host string) (reason string) {
	if host != "" && !hasUsualName(chains[0][0], host) {
		return "single label"
	}
	for _, chain := range chains {
		if reason = deviationOf(chain); reason == "" {
			break
		}
	}
	return reason
}

// hasUsualName reports whether the host matches, ignoring wildcards for top-level domains and names that end in a dot.
func hasUsualName(leaf *x509.Certificate, host string) bool {
	usual := *leaf
	usual.DNSNames = slices.DeleteFunc(slices.Clone(leaf.DNSNames), func(name string) bool {
		return strings.HasSuffix(name, ".") || strings.HasPrefix(name, "*") && strings.Count(name, ".") < 2
	})
	return usual.VerifyHostname(host) == nil
}

func deviationOf(chain []*x509.Certificate) string {
	if len(chain) > 8 {
		return "more than 6 intermediate"
	}
	// The TLS library reads only the name, the key and the name constraints of a chain's trust anchor.
	read := chain[:max(1, len(chain)-1)]
	for i, c := range read {
		sameNameAndKey := func(below *x509.Certificate) bool {
			return slices.Equal(below.RawSubject, c.RawSubject) && slices.Equal(below.RawSubjectPublicKeyInfo, c.RawSubjectPublicKeyInfo)
		}
		usages, _ := extension(c, 37)
		switch {
		case c.Version == 1 && i > 0:
			return "version 1"
		case c.NotBefore.Year() < 1970:
			return "before 1970"
		case c.MaxPathLen > 255:
			return "path length above 255"
		case len(usages) == 2:
			return "empty list of extended key usages"
		case slices.ContainsFunc([]int{32, 33, 36, 54}, func(id int) bool { _, critical := extension(c, id); return critical }):
			return "critical policy extension"
		case slices.ContainsFunc(chain[:i], sameNameAndKey):
			return "name and key of an intermediate"
		}
	}
	for i, c := range chain {
		switch key := c.PublicKey.(type) {
		case *rsa.PublicKey:
			if key.N.BitLen() < 2048 {
				return "below 2048 bits"
			}
		case *ecdsa.PublicKey:
			if i > 0 && key.Params().BitSize == 224 {
				return "P-224"
			}
		}
		if reason := deviationOfConstraints(c, chain[:i]); reason != "" {
			return reason
		}
	}
	return ""
}

// deviationOfConstraints looks for name constraints in c that the TLS library cannot apply to the certificates below
// it.
func deviationOfConstraints(c *x509.Certificate, below []*x509.Certificate) string {
	value, _ := extension(c, 30)
	if value == nil {
		return ""
	}
	var bases [][]byte
	for _, subtrees := range elements(value) {
		for _, subtree := range elements(subtrees) {
			bases = append(bases, elements(subtree)[0])
		}
	}
	for _, other := range below {
		// The subject is a directory name.
		names := [][]byte{element(tagDirectory)}
		if list, _ := extension(other, 17); list != nil {
			names = append(names, elements(list)...)
		}
		for _, name := range names {
			for _, base := range bases {
				switch {
				case name[0] != base[0], name[0] == tagAddress:
				case name[0] != tagHost:
					return "other than host names and addresses"
				case isMalformed(string(name[2:])) || strings.Contains(string(base[2:]), "*"):
					return "malformed host name"
				}
			}
		}
	}
	return ""
}

// isMalformed reports whether a generated host name is invalid, but is still checked against name constraints by Go.
func isMalformed(name string) bool {
	return slices.Contains([]string{"", "*", "*.example", "d*.a.example", "db.*.example", "*.*.example", "192.0.2.7"}, name)
}

// extension returns the value of 2.5.29.id, or nil.
func extension(c *x509.Certificate, id int) (value []byte, critical bool) {
	for _, e := range c.Extensions {
		if e.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, id}) {
			return e.Value, e.Critical
		}
	}
	return nil, false
}
