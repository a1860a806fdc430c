package encryption

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"k8s.io/kms/pkg/service"

	"mainstay.dev/tests/interop/suite/harness"
)

// annotation holds the nonce, so that Decrypt fails unless annotations are stored.
const annotation = "nonce.kms.example"

// plugin is a KMS behind the gRPC server of Kubernetes' own module.
type plugin struct {
	socket string
	server *service.GRPCService

	mu      sync.Mutex
	keys    map[string]cipher.AEAD
	current string
	// fault is "", "slow", "unhealthy", "throttled", "other id" or "other bytes".
	fault string
}

func newPlugin(t *testing.T) *plugin {
	// The path of a socket must be short.
	dir, err := os.MkdirTemp("", "kms")
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	p := &plugin{socket: filepath.Join(dir, "s"), keys: map[string]cipher.AEAD{}}
	p.addKey(t, "first")
	return p
}

func (p *plugin) flag() string { return "--encryption-kms-socket=unix://" + p.socket }

func (p *plugin) addKey(t *testing.T, id string) {
	key := make([]byte, 32)
	rand.Read(key)
	block, err := aes.NewCipher(key)
	must(t, err)
	aead, err := cipher.NewGCM(block)
	must(t, err)
	p.change(func() { p.keys[id], p.current = aead, id })
}

func (p *plugin) change(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (p *plugin) start(t *testing.T) {
	p.server = service.NewGRPCService(p.socket, limit, p)
	go func(server *service.GRPCService) { _ = server.ListenAndServe() }(p.server)
	// Wait for the first frame, which shows that the server is ready.
	until(t, func() error {
		conn, err := net.Dial("unix", p.socket)
		if err == nil {
			defer conn.Close()
			_, err = conn.Read(make([]byte, 1))
		}
		return err
	})
	t.Cleanup(p.server.Close)
}

func (p *plugin) Status(ctx context.Context) (*service.StatusResponse, error) {
	status, fault := &service.StatusResponse{Version: "v2", Healthz: "ok"}, ""
	p.change(func() { status.KeyID, fault = p.current, p.fault })
	switch fault {
	case "slow":
		<-ctx.Done()
	case "unhealthy":
		status.Healthz = "the vault is sealed"
	case "other id":
		status.KeyID = "another"
	}
	return status, ctx.Err()
}

func (p *plugin) Encrypt(_ context.Context, _ string, data []byte) (*service.EncryptResponse, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	nonce := make([]byte, 12)
	rand.Read(nonce)
	sealed := p.keys[p.current].Seal(nil, nonce, data, nil)
	return &service.EncryptResponse{Ciphertext: sealed, KeyID: p.current, Annotations: map[string][]byte{annotation: nonce}}, nil
}

func (p *plugin) Decrypt(_ context.Context, uid string, request *service.DecryptRequest) ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key, nonce := p.keys[request.KeyID], request.Annotations[annotation]
	switch {
	case p.fault == "throttled":
		return nil, errors.New("Error 503")
	case p.fault == "other bytes":
		return bytes.Repeat([]byte{7}, 32), nil
	case key == nil || len(nonce) != 12 || uid == "":
		return nil, errors.New("unknown key")
	}
	return key.Open(nil, nonce, request.Ciphertext, nil)
}

func TestKMS(t *testing.T) {
	t.Parallel()
	p, key := newPlugin(t), newKey(t)

	// A directory moves from a key file to the plugin.
	s := harness.Start(t, ours(t, key.flag()), harness.Options{})
	write(t, s, 0, 20)
	must(t, s.Stop())
	options := harness.Options{DataDir: s.DataDir, WorkDir: t.TempDir()}
	p.start(t)
	refuses(t, ours(t, p.flag()), s.DataDir, "add --encryption-key-file")
	s = harness.Start(t, ours(t, p.flag(), key.flag()), options)
	reaches(t, s, func(now keyStatus) bool { return now.KeyID == "first" && now.Source == "kms" })
	s.Kill()
	refuses(t, ours(t, key.flag()), s.DataDir, "give --encryption-kms-socket")

	// A member waits for its plugin at startup, but then keeps serving without it.
	p.server.Close()
	late, err := harness.Spawn(ours(t, p.flag()), options)
	must(t, err)
	s = late
	t.Cleanup(late.Kill)
	logs(t, s, "waiting for the encryption key")
	p.start(t)
	holds(t, s, 20)
	at := "--endpoints=" + s.Addr
	p.server.Close()
	fails(t, "cannot be reached", "encryption", "rotate", at)
	reaches(t, s, func(now keyStatus) bool { return now.Problem == "unavailable" })
	write(t, s, 20, 30)

	// No fault of the plugin changes the keys.
	p.start(t)
	ring := filepath.Join(s.DataDir, "member", "keyring")
	before := read(t, ring)
	for fault, text := range map[string]string{
		"unhealthy": "the vault is sealed", "other id": "but has encrypted with", "other bytes": "does not decrypt",
	} {
		p.change(func() { p.fault = fault })
		fails(t, text, "encryption", "rotate", at)
	}
	if read(t, ring) != before {
		t.Error("the key ring was changed")
	}

	// The plugin gets a new key, and loses the old one.
	p.change(func() { p.fault = "" })
	p.addKey(t, "second")
	contains(t, run(t, "encryption", "rotate", "--wait", at), "second")
	s.Kill()
	p.change(func() { delete(p.keys, "first") })
	s = harness.Start(t, ours(t, p.flag()), options)
	holds(t, s, 30)
	must(t, s.Stop())

	before = digest(t, s.DataDir)
	p.change(func() { p.fault = "slow" })
	fails(t, "has not answered within 100ms", "encryption", "enable", clearDirectory(t), p.flag(), "--encryption-key-timeout=100ms")
	p.change(func() { p.fault = "other bytes" })
	refuses(t, ours(t, p.flag(), "--replace-lost-member"), s.DataDir, "wrong encryption key")
	p.change(func() { p.fault = "" })
	p.addKey(t, "third")
	p.change(func() { delete(p.keys, "second") })
	refuses(t, ours(t, p.flag(), "--replace-lost-member"), s.DataDir, "wrong encryption key")
	if digest(t, s.DataDir) != before {
		t.Error("the directory was changed")
	}
}

// Plugins return the errors of their service with the status Unknown, while Status succeeds.
func TestAFailingKMSIsNotAWrongKey(t *testing.T) {
	t.Parallel()
	p := newPlugin(t)
	p.start(t)
	s := harness.Start(t, ours(t, p.flag()), harness.Options{})
	write(t, s, 0, 5)
	p.change(func() { p.fault = "throttled" })
	fails(t, "Error 503", "encryption", "rotate", "--endpoints="+s.Addr)
	reaches(t, s, func(now keyStatus) bool { return now.Problem == "unavailable" })
	must(t, s.Stop())

	late, err := harness.Spawn(ours(t, p.flag()), harness.Options{DataDir: s.DataDir, WorkDir: t.TempDir()})
	must(t, err)
	t.Cleanup(late.Kill)
	logs(t, late, "probably temporary")
	// Meanwhile the plugin gets a new key, and keeps the old one.
	p.addKey(t, "second")
	p.change(func() { p.fault = "" })
	holds(t, late, 5)
	reaches(t, late, func(now keyStatus) bool { return now.KeyID == "second" && now.Problem == "" })
}

func clearDirectory(t *testing.T) string {
	s := harness.Start(t, ours(t), harness.Options{})
	must(t, s.Stop())
	return s.DataDir
}
