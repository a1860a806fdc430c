package main

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"strings"
	"time"
)

var web = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}

// open sends a request with headers as pairs of name and value, and fails unless it succeeds.
func open(client *http.Client, method, url, body string, headers ...string) io.ReadCloser {
	request := must(http.NewRequest(method, url, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Accept-Encoding", "identity")
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	reply := must(client.Do(request))
	if reply.StatusCode >= 300 {
		defer reply.Body.Close()
		panic(fmt.Sprintf("%s %s: %d %s", method, request.URL.Path, reply.StatusCode, must(io.ReadAll(reply.Body))))
	}
	return reply.Body
}

func call(client *http.Client, method, url, body string, headers ...string) []byte {
	reply := open(client, method, url, body, headers...)
	defer reply.Close()
	var text bytes.Buffer
	must(text.ReadFrom(reply))
	return text.Bytes()
}

func base64Text(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func decode[T any](text []byte) (value T) {
	check(json.Unmarshal(text, &value))
	return value
}

// certificate writes NAME.crt, NAME.key and NAME.pub: one self-signed certificate for both ends of a connection.
func (r *run) certificate(name string, private crypto.Signer) *tls.Config {
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	der := must(x509.CreateCertificate(rand.Reader, template, template, private.Public(), private))
	save := func(suffix, kind string, der []byte) {
		r.write(name+suffix, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	save(".crt", "CERTIFICATE", der)
	save(".key", "PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(private)))
	save(".pub", "PUBLIC KEY", must(x509.MarshalPKIXPublicKey(private.Public())))
	roots := x509.NewCertPool()
	roots.AddCert(must(x509.ParseCertificate(der)))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
}
