// Package fakenodes puts the same kind of load on an API server as the kubelets of a large cluster, without running
// containers.
package fakenodes

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
)

// Authority signs the certificates of clients.
type Authority struct {
	// PEM is for --client-ca-file.
	PEM         []byte
	key         *ecdsa.PrivateKey
	certificate *x509.Certificate
}

// NewAuthority creates an authority with a new key.
func NewAuthority() (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	own := template(pkix.Name{CommonName: "clients"})
	own.IsCA, own.BasicConstraintsValid, own.KeyUsage = true, true, x509.KeyUsageCertSign
	der, err := x509.CreateCertificate(rand.Reader, own, own, &key.PublicKey, key)
	return &Authority{pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), key, own}, err
}

func template(subject pkix.Name) *x509.Certificate {
	return &x509.Certificate{Subject: subject, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
}

// config returns the settings of a client with a certificate and a connection of its own.
func (c *Cluster) config(user, group, agent string) (*rest.Config, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	own := template(pkix.Name{CommonName: user, Organization: []string{group}})
	der, err := x509.CreateCertificate(rand.Reader, own, c.Authority.certificate, &key.PublicKey, c.Authority.key)
	transport := &http.Transport{
		// The caller has just started the server, on loopback.
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}},
		ForceAttemptHTTP2: true, DisableCompression: true, MaxConnsPerHost: 1,
	}
	return &rest.Config{
		Host: c.URL, Transport: recorder{transport, &c.record}, QPS: -1, UserAgent: agent,
		ContentConfig: rest.ContentConfig{ContentType: runtime.ContentTypeProtobuf},
	}, err
}

// Period is what the clients have seen during some time.
type Period struct {
	// Writes and Gets are latencies from when a call has its connection until the response. Kubernetes' SLO starts the
	// clock even later, when the server has received the request.
	Writes, Gets []time.Duration
	// Calls are the same latencies, including the wait for a connection. Starts are the times from a
	// pod's creation until it runs.
	Calls, Starts []time.Duration
	// Failures counts the writes and gets that received no response, a 429 or a server error.
	Failures int
	// Lists counts lists, and watches that begin with all objects. Resumed counts the other watches.
	Lists, Resumed int
}

// P99 returns the 99th percentile in milliseconds. Without samples it is infinite, and misses every target.
func P99(all []time.Duration) float64 {
	if len(all) == 0 {
		return math.Inf(1)
	}
	slices.Sort(all)
	return all[len(all)*99/100].Seconds() * 1000
}

type record struct {
	sync.Mutex
	period Period
}

func (r *record) change(change func(*Period)) {
	r.Lock()
	defer r.Unlock()
	change(&r.period)
}

// TakePeriod returns what has happened since the last call.
func (c *Cluster) TakePeriod() (taken Period) {
	c.record.change(func(period *Period) { taken, *period = *period, Period{} })
	return taken
}

type recorder struct {
	next   http.RoundTripper
	record *record
}

func (r recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	begun := time.Now()
	var connecting time.Duration
	hooks := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connecting = cmp.Or(connecting, time.Since(begun)) }}
	response, err := r.next.RoundTrip(request.WithContext(httptrace.WithClientTrace(request.Context(), hooks)))
	took, query := time.Since(begun), request.URL.Query()
	r.record.change(func(period *Period) {
		// All informers have a selector.
		switch isInformer := query.Has("fieldSelector"); {
		case isInformer && err != nil:
		case isInformer && query.Has("watch") && !query.Has("sendInitialEvents"):
			period.Resumed++
		case isInformer:
			period.Lists++
		case err != nil || response.StatusCode >= http.StatusTooManyRequests:
			period.Failures++
		case request.Method == http.MethodGet:
			period.Gets, period.Calls = append(period.Gets, took-connecting), append(period.Calls, took)
		default:
			period.Writes, period.Calls = append(period.Writes, took-connecting), append(period.Calls, took)
		}
	})
	return response, err
}
