package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
)

// keys are shared by all chains, because creating them takes longer than everything else.
type keys struct {
	common   []crypto.Signer
	rare     []crypto.Signer
	stranger crypto.Signer
}

func newKeys() *keys {
	onCurve := func(curve elliptic.Curve) crypto.Signer { return must(ecdsa.GenerateKey(curve, rand.Reader)) }
	ofBits := func(bits int) crypto.Signer { return must(rsa.GenerateKey(rand.Reader, bits)) }
	edwards := func() crypto.Signer { return ed25519.NewKeyFromSeed([]byte(rand.Text() + rand.Text())[:32]) }
	k := &keys{stranger: edwards()}
	for range 8 {
		k.common = append(k.common, onCurve(elliptic.P256()), edwards())
	}
	k.common = append(k.common, ofBits(2048), ofBits(2048))
	k.rare = []crypto.Signer{onCurve(elliptic.P224()), onCurve(elliptic.P384()), onCurve(elliptic.P521()), ofBits(1024), ofBits(2048)}
	return k
}

// certificate is a certificate before it is signed. The fields after the embedded template describe what
// crypto/x509 does not write.
type certificate struct {
	x509.Certificate
	key    crypto.Signer
	issuer *certificate

	hash           crypto.Hash
	pss            bool
	saltBytes      int // 0 for the length of the hash
	version1       bool
	negativeSerial bool
	brokenSig      bool
}

// sign lets crypto/x509 write the content, replaces some of its fields, and signs the result.
func (c *certificate) sign(k *keys) []byte {
	parent := &x509.Certificate{Subject: c.issuer.Subject, RawSubject: c.issuer.RawSubject}
	template := c.Certificate
	if template.AuthorityKeyId == nil {
		template.AuthorityKeyId = c.issuer.SubjectKeyId
	}
	draft := must(x509.CreateCertificate(rand.Reader, &template, parent, c.key.Public(), k.stranger))
	// Version, serial number, algorithm, issuer, validity, subject, key, extensions.
	fields := elements(elements(draft)[0])
	algorithm, options := c.algorithm()
	fields[2] = algorithm
	if c.negativeSerial {
		fields[1] = must(asn1.Marshal(-c.SerialNumber.Int64()))
	}
	if c.version1 {
		fields = fields[1:7]
	}
	content := sequence(fields...)
	signature := must(crypto.SignMessage(c.issuer.key, rand.Reader, content, options))
	if c.brokenSig {
		signature[len(signature)-2] ^= 1
	}
	return sequence(content, algorithm, must(asn1.Marshal(asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)})))
}

// algorithm returns the signature algorithm's identifier (RFC 4055, 5758, 8410) and the options for signing.
func (c *certificate) algorithm() ([]byte, crypto.SignerOpts) {
	null := asn1.NullBytes
	switch c.issuer.key.(type) {
	case *rsa.PrivateKey:
		if !c.pss || c.hash == crypto.SHA1 || c.issuer.key.(*rsa.PrivateKey).Size() < 256 {
			last := map[crypto.Hash]int{crypto.SHA1: 5, crypto.SHA256: 11, crypto.SHA384: 12, crypto.SHA512: 13}[c.hash]
			return sequence(oid(1, 2, 840, 113549, 1, 1, last), null), c.hash
		}
		last := map[crypto.Hash]int{crypto.SHA256: 1, crypto.SHA384: 2, crypto.SHA512: 3}[c.hash]
		hash, salt := sequence(oid(2, 16, 840, 1, 101, 3, 4, 2, last), null), c.hash.Size()
		if c.saltBytes != 0 {
			salt = c.saltBytes
		}
		mask := sequence(oid(1, 2, 840, 113549, 1, 1, 8), hash)
		parameters := sequence(element(0xa0, hash), element(0xa1, mask), element(0xa2, must(asn1.Marshal(salt))))
		return sequence(oid(1, 2, 840, 113549, 1, 1, 10), parameters), &rsa.PSSOptions{Hash: c.hash, SaltLength: salt}
	case *ecdsa.PrivateKey:
		last := map[crypto.Hash][]int{crypto.SHA1: {1}, crypto.SHA256: {3, 2}, crypto.SHA384: {3, 3}, crypto.SHA512: {3, 4}}[c.hash]
		return sequence(oid(append([]int{1, 2, 840, 10045, 4}, last...)...)), c.hash
	default:
		return sequence(oid(1, 3, 101, 112)), crypto.Hash(0)
	}
}

// extend sets the extension 2.5.29.id, in place of what the template would give.
func (c *certificate) extend(id int, critical bool, value []byte) {
	extension := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, id}, Critical: critical, Value: value}
	others := slices.DeleteFunc(slices.Clone(c.ExtraExtensions), func(e pkix.Extension) bool { return e.Id.Equal(extension.Id) })
	c.ExtraExtensions = append(others, extension)
}

func element(tag byte, parts ...[]byte) []byte {
	der := must(asn1.Marshal(slices.Concat(parts...)))
	der[0] = tag
	return der
}

func sequence(parts ...[]byte) []byte { return element(0x30, parts...) }

func oid(numbers ...int) []byte { return must(asn1.Marshal(asn1.ObjectIdentifier(numbers))) }

// elements splits the content of a constructed element.
func elements(der []byte) (parts [][]byte) {
	var outer, inner asn1.RawValue
	must(asn1.Unmarshal(der, &outer))
	for rest := outer.Bytes; len(rest) > 0; {
		rest = must(asn1.Unmarshal(rest, &inner))
		parts = append(parts, inner.FullBytes)
	}
	return parts
}
