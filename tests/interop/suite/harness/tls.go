package harness

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// TLS is a certificate authority with one certificate for both servers and clients, which is valid
// for 127.0.0.1.
type TLS struct {
	// CAFile, CertFile and KeyFile are the paths of PEM files.
	CAFile, CertFile, KeyFile string

	config *tls.Config
	ca     *x509.Certificate
	caKey  *ecdsa.PrivateKey
	issued int64
}

// NewTLS creates a certificate authority and a certificate with this common name, and writes them
// to a directory.
func NewTLS(dir, commonName string) (*TLS, error) {
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "interop-ca"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	caDER, err := x509.CreateCertificate(rand.Reader, ca, ca, &caKey.PublicKey, caKey)
	if err != nil {
		return nil, err
	}
	// Only the parsed certificate has the key identifier, which Python requires in those that it signs.
	if ca, err = x509.ParseCertificate(caDER); err != nil {
		return nil, err
	}
	authority := &TLS{CAFile: filepath.Join(dir, "ca.pem"), ca: ca, caKey: caKey}
	if err := writePEM(authority.CAFile, "CERTIFICATE", caDER); err != nil {
		return nil, err
	}
	return authority.Issue(dir, commonName, "127.0.0.1", "localhost")
}

// Issue writes another certificate of an authority from [NewTLS] to a directory of its own.
func (t *TLS) Issue(dir, commonName string, hosts ...string) (*TLS, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	t.issued++
	leaf := &x509.Certificate{
		SerialNumber: big.NewInt(1 + t.issued), Subject: pkix.Name{CommonName: commonName},
		NotBefore: t.ca.NotBefore, NotAfter: t.ca.NotAfter,
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range hosts {
		if address := net.ParseIP(host); address != nil {
			leaf.IPAddresses = append(leaf.IPAddresses, address)
		} else {
			leaf.DNSNames = append(leaf.DNSNames, host)
		}
	}
	leafDER, err := x509.CreateCertificate(rand.Reader, leaf, t.ca, &key.PublicKey, t.caKey)
	if err != nil {
		return nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	issued := *t
	issued.CertFile, issued.KeyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if err := errors.Join(writePEM(issued.CertFile, "CERTIFICATE", leafDER), writePEM(issued.KeyFile, "PRIVATE KEY", keyDER)); err != nil {
		return nil, err
	}
	return &issued, issued.load()
}

func writePEM(path, kind string, der []byte) error {
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
}

// OpenTLS reads existing files: a certificate authority, a certificate that it has signed, and that
// certificate's key.
func OpenTLS(caFile, certFile, keyFile string) (*TLS, error) {
	t := &TLS{CAFile: caFile, CertFile: certFile, KeyFile: keyFile}
	return t, t.load()
}

func (t *TLS) load() error {
	cert, err := tls.LoadX509KeyPair(t.CertFile, t.KeyFile)
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(t.CAFile)
	if err != nil {
		return err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return fmt.Errorf("%s has no certificate", t.CAFile)
	}
	t.config = &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12}
	return nil
}

// Config returns the settings of a client with the certificate.
func (t *TLS) Config() *tls.Config { return t.config.Clone() }

// Dial returns the option that makes [Dial] use the client certificate.
func (t *TLS) Dial() grpc.DialOption {
	return grpc.WithTransportCredentials(credentials.NewTLS(t.config.Clone()))
}

// DialWithoutCert returns the option for a client that trusts the server but sends no certificate.
func (t *TLS) DialWithoutCert() grpc.DialOption {
	config := t.config.Clone()
	config.Certificates = nil
	return grpc.WithTransportCredentials(credentials.NewTLS(config))
}

// Flags returns the same TLS flags that kubeadm uses.
func (t *TLS) Flags() []string {
	return []string{
		"--cert-file=" + t.CertFile, "--key-file=" + t.KeyFile, "--trusted-ca-file=" + t.CAFile, "--client-cert-auth=true",
		"--peer-cert-file=" + t.CertFile, "--peer-key-file=" + t.KeyFile, "--peer-trusted-ca-file=" + t.CAFile, "--peer-client-cert-auth=true",
	}
}
