package testserver

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// RunEtcd takes the place of the function that embeds etcd. It starts the program in STORE_BIN.
func RunEtcd(t T, changes ...func(*embed.Config)) *kubernetes.Client {
	t.Helper()
	// The ports are free only until another test asks for some.
	autoPortLock.Lock()
	defer autoPortLock.Unlock()
	for range 3 {
		config := newTestConfig(t)
		for _, change := range changes {
			change(config)
		}
		if client := start(t, config); client != nil {
			reads := storagetesting.NewKubernetesRecorder(client.Kubernetes)
			client.KV, client.Kubernetes = storagetesting.NewKVRecorder(client.KV, reads), reads
			return client
		}
	}
	t.Fatal("no port stays free")
	return nil
}

// start returns nil if a port was taken in the meantime.
func start(t T, config *embed.Config) *kubernetes.Client {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	// A process on a busy machine is ready later than an embedded server, and a client would then
	// wait for its next attempt. So the log tells when to connect.
	logPath := filepath.Join(t.TempDir(), "log")
	log, err := os.Create(logPath)
	check(err)
	defer log.Close()
	server := exec.Command(os.Getenv("STORE_BIN"), flags(config)...)
	server.Args[0], server.Stderr = "etcd", log
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(server.Start())
	running, ended := context.WithTimeout(context.Background(), time.Minute)
	go func() { _ = server.Wait(); ended() }()
	t.Cleanup(func() { _ = server.Process.Kill(); <-running.Done() })
	for ; ; time.Sleep(5 * time.Millisecond) {
		hasEnded := running.Err() != nil
		text, err := os.ReadFile(logPath)
		check(err)
		if strings.Contains(string(text), "serving client traffic") {
			break
		} else if strings.Contains(string(text), "already in use") {
			return nil
		} else if hasEnded {
			t.Fatal("the server does not start:\n", string(text))
		}
	}
	secure, err := config.ClientTLSInfo.ClientConfig()
	check(err)
	client, err := kubernetes.New(clientv3.Config{
		Endpoints: []string{config.AdvertiseClientUrls[0].String()}, TLS: secure, DialTimeout: time.Minute, Logger: zap.NewNop(),
	})
	check(err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// flags has the settings that the tests change.
func flags(config *embed.Config) []string {
	first := func(urls []url.URL) string { return urls[0].String() }
	var all []string
	for name, value := range map[string]any{
		"data-dir":                       config.Dir,
		"listen-client-urls":             first(config.ListenClientUrls),
		"advertise-client-urls":          first(config.AdvertiseClientUrls),
		"listen-peer-urls":               first(config.ListenPeerUrls),
		"initial-advertise-peer-urls":    first(config.AdvertisePeerUrls),
		"initial-cluster":                config.InitialCluster,
		"unsafe-no-fsync":                config.UnsafeNoFsync,
		"quota-backend-bytes":            config.QuotaBackendBytes,
		"watch-progress-notify-interval": config.WatchProgressNotifyInterval,
		"cert-file":                      config.ClientTLSInfo.CertFile,
		"key-file":                       config.ClientTLSInfo.KeyFile,
		"trusted-ca-file":                config.ClientTLSInfo.TrustedCAFile,
	} {
		all = append(all, fmt.Sprintf("--%s=%v", name, value))
	}
	return all
}
