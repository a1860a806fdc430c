package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	kubePause    = "longest pause of a writer, ms"
	kubeFailures = "requests that fail"
	kubeWrites   = "requests that succeed"

	kubeWriters = 6
	kubeToken   = "a-token"
	configMaps  = "/api/v1/namespaces/default/configmaps"
)

var ofKube = []string{kubePause, kubeFailures, kubeWrites}

// apiServer is a running kube-apiserver.
type apiServer struct {
	*starter.Process
	url    string
	client *http.Client
}

// kube kills leaders of the cluster behind a real kube-apiserver. The API server's endpoints are either
// all members, or only member 0, which is then never killed.
func kube(knowsAll bool) func(server) (result, error) {
	return func(s server) (result, error) {
		c, err := startCluster(s, equipment{})
		if err != nil {
			return result{}, err
		}
		defer c.close()
		endpoints := []string{c.endpoint(0)}
		if knowsAll {
			endpoints = append(endpoints, c.endpoint(1), c.endpoint(2))
		}
		api, err := startAPIServer(c, endpoints)
		if err != nil {
			return result{}, err
		}
		defer api.Kill()
		l, err := api.startWriters()
		defer l.stop()
		if err != nil {
			return result{}, err
		}
		begun := time.Now()
		for range *kubeKills {
			if err := killLeader(c, l, !knowsAll); err != nil {
				return result{}, err
			}
		}
		measured := figures{
			kubePause:    longestWait(l.writers, begun),
			kubeFailures: failures(l.writers, begun),
			kubeWrites:   float64(len(waitsOf(l.writers, begun))),
		}
		return result{Figures: measured, Extent: fmt.Sprintf("%d kills", *kubeKills)}, nil
	}
}

// killLeader kills the leader, and restarts it once the writers' calls succeed again.
func killLeader(c *cluster, l *load, spareFirst bool) error {
	var v view
	err := until(func() (err error) {
		if v, err = c.agree(); err != nil || !spareFirst || v.leader != 0 {
			return err
		}
		return errors.Join(errors.New("the first member is the leader"), c.ask(0, func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.MoveLeader(ctx, v.ids[1])
			return err
		}))
	})
	if err != nil {
		return err
	}
	time.Sleep(200 * time.Millisecond)
	if err := served(l.writers, time.Now()); err != nil {
		return err
	}
	c.members[v.leader].Kill()
	if err := served(l.writers, time.Now()); err != nil {
		return err
	}
	return c.revive()
}

func startAPIServer(c *cluster, endpoints []string) (*apiServer, error) {
	program := os.Getenv("KUBE_APISERVER")
	if program == "" {
		return nil, errors.New("KUBE_APISERVER is not set; conda-forge's package kubernetes-server has the program")
	}
	certs, err := harness.NewTLS(c.dir, "kube-apiserver")
	if err != nil {
		return nil, err
	}
	tokens := filepath.Join(c.dir, "tokens")
	if err := os.WriteFile(tokens, []byte(kubeToken+",admin,1,system:masters\n"), 0o600); err != nil {
		return nil, err
	}
	// The port is free, because this network namespace has no other listeners. The server's certificate
	// is new and self-signed, so the client does not verify it.
	port := 6443 + c.number
	api := &apiServer{
		url:    fmt.Sprintf("https://127.0.0.1:%d", port),
		client: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}},
	}
	api.Process, err = logged(c.log("kube-apiserver"), []string{
		program, "--etcd-servers=" + strings.Join(endpoints, ","), fmt.Sprint("--secure-port=", port), "--bind-address=127.0.0.1",
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--cert-dir=" + c.dir, "--token-auth-file=" + tokens, "--authorization-mode=RBAC", "--service-account-issuer=" + api.url,
		"--service-account-key-file=" + certs.CertFile, "--service-account-signing-key-file=" + certs.KeyFile,
	}, nil)
	if err != nil {
		return nil, err
	}
	if err := api.Await(context.Background(), time.Minute, starter.Serves(api.url+"/readyz", kubeToken)); err != nil {
		api.Kill()
		return nil, err
	}
	return api, nil
}

// startWriters starts callers that each update a ConfigMap of their own.
func (a *apiServer) startWriters() (*load, error) {
	l := newLoad()
	for i := range kubeWriters {
		name, count := fmt.Sprint("writer-", i), 0
		next := func() string {
			count++
			return fmt.Sprintf(`{"metadata":{"name":%q},"data":{"count":"%d"}}`, name, count)
		}
		if err := until(func() error { return a.request(l.ctx, http.MethodPost, configMaps, next()) }); err != nil {
			return l, err
		}
		l.writers = append(l.writers, l.add(4*pause, func(ctx context.Context) error {
			return a.request(ctx, http.MethodPut, configMaps+"/"+name, next())
		}))
	}
	return l, served(l.writers, time.Now())
}

func (a *apiServer) request(ctx context.Context, method, path, body string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, a.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+kubeToken)
	request.Header.Set("Content-Type", "application/json")
	reply, err := a.client.Do(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err == nil && reply.StatusCode >= 300 {
		err = fmt.Errorf("%s: %s", reply.Status, strings.TrimSpace(string(text)))
	}
	return err
}
