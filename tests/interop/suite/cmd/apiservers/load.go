package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"
)

const (
	podsPath = "/api/v1/namespaces/default/pods"
	// workers is the number of clients that create pods at the same time.
	workers = 32
	// together is the number of watches on each connection.
	together = 50
	// pace is the time between two watched changes.
	pace = 50 * time.Millisecond

	inProtobuf = "application/vnd.kubernetes.protobuf"
	inJSON     = "application/json"
)

// load measures everything except the start.
func (r *running) load(took figures) error {
	// Wait until the servers have finished the work that they defer at startup.
	time.Sleep(2 * time.Second)
	took["memory after the start, MB"] = r.memory()
	client := &http.Client{Transport: transport()}
	if err := r.create(client, took); err != nil {
		return fmt.Errorf("creating pods: %w", err)
	}
	for format, names := range map[string][2]string{
		inProtobuf: {"list of all pods in protobuf, ms", "processor time of that, ms"},
		inJSON:     {"list of all pods in JSON, ms", "processor time of it, ms"},
	} {
		if err := r.list(client, format, names, took); err != nil {
			return fmt.Errorf("listing pods: %w", err)
		}
	}
	took["memory with all pods, MB"] = r.memory()
	if err := r.watch(client, took); err != nil {
		return fmt.Errorf("watching pods: %w", err)
	}
	return nil
}

// ask sends a request. It returns the body of a successful response.
func (r *running) ask(ctx context.Context, client *http.Client, method, path, format, kind string, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, r.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Accept", format)
	request.Header.Set("Content-Type", kind)
	request.Header.Set("User-Agent", "apiservers")
	answer, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode >= 300 {
		text, _ := io.ReadAll(io.LimitReader(answer.Body, 1000))
		answer.Body.Close()
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, text)
	}
	return answer.Body, nil
}

func done(body io.ReadCloser, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	defer body.Close()
	return io.Copy(io.Discard, body)
}

func name(n int) string { return fmt.Sprintf("web-%05d", n) }

// pod returns a pod like those that the deployment of a small service creates.
func pod(n int) *corev1.Pod {
	amounts := corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse("100m"),
		corev1.ResourceMemory: resource.MustParse("128Mi"),
	}
	probe := &corev1.Probe{ProbeHandler: corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"true"}}}, PeriodSeconds: 10}
	return &corev1.Pod{
		TypeMeta: metav1.TypeMeta{Kind: "Pod", APIVersion: "v1"},
		ObjectMeta: metav1.ObjectMeta{
			Name:        name(n),
			Labels:      map[string]string{"app": "web", "pod-template-hash": "5d4f8c7b9", "shard": strconv.Itoa(n % 100)},
			Annotations: map[string]string{"example.org/config": "sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"},
		},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{
			Name: "web", Image: "registry.example/web:1.0",
			Env:            []corev1.EnvVar{{Name: "PORT", Value: "8080"}, {Name: "SHARD", Value: strconv.Itoa(n % 100)}},
			Ports:          []corev1.ContainerPort{{Name: "http", ContainerPort: 8080}},
			Resources:      corev1.ResourceRequirements{Requests: amounts, Limits: amounts},
			ReadinessProbe: probe,
		}}},
	}
}

func (r *running) create(client *http.Client, took figures) error {
	encoder := protobuf.NewSerializer(scheme.Scheme, scheme.Scheme)
	bodies := make([][]byte, *pods)
	for n := range bodies {
		var body bytes.Buffer
		if err := encoder.Encode(pod(n), &body); err != nil {
			return err
		}
		bodies[n] = body.Bytes()
	}
	before, begun := r.processor(), time.Now()
	var next atomic.Int64
	failed := make(chan error, workers)
	for range workers {
		go func() {
			for {
				n := int(next.Add(1)) - 1
				if n >= len(bodies) {
					failed <- nil
					return
				}
				if _, err := done(r.ask(context.Background(), client, "POST", podsPath, inProtobuf, inProtobuf, bodies[n])); err != nil {
					failed <- err
					return
				}
			}
		}()
	}
	var all error
	for range workers {
		all = errors.Join(all, <-failed)
	}
	if all != nil {
		return all
	}
	took["creations a second"] = float64(*pods) / time.Since(begun).Seconds()
	took["processor time of a creation, µs"] = 1000 * milliseconds(r.processor()-before) / float64(*pods)
	return nil
}

func (r *running) list(client *http.Client, format string, names [2]string, took figures) error {
	var times []float64
	before := r.processor()
	for range *lists {
		begun := time.Now()
		size, err := done(r.ask(context.Background(), client, "GET", podsPath, format, inJSON, nil))
		if err != nil {
			return err
		}
		if size < int64(*pods)*100 {
			return fmt.Errorf("a list of %d pods has %d bytes", *pods, size)
		}
		times = append(times, milliseconds(time.Since(begun)))
	}
	took[names[0]] = median(times)
	took[names[1]] = milliseconds(r.processor()-before) / float64(*lists)
	return nil
}

// revision returns the newest resource version.
func (r *running) revision(client *http.Client) (string, error) {
	body, err := r.ask(context.Background(), client, "GET", podsPath+"?limit=1", inJSON, inJSON, nil)
	if err != nil {
		return "", err
	}
	defer body.Close()
	var list struct {
		Metadata struct{ ResourceVersion string }
	}
	err = json.NewDecoder(body).Decode(&list)
	return list.Metadata.ResourceVersion, err
}

// watch opens all watches and changes pods at a constant rate. Each watch must receive all changes
// in order, as one line each.
func (r *running) watch(client *http.Client, took figures) error {
	revision, err := r.revision(client)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	sent := make([]atomic.Int64, *changes)
	delays := make([][]float64, *watchers)
	failed := make(chan error, *watchers)
	var open sync.WaitGroup
	var shared *http.Client
	for n := range *watchers {
		if n%together == 0 {
			shared = &http.Client{Transport: transport()}
			defer shared.CloseIdleConnections()
		}
		path := podsPath + "?watch=true&timeoutSeconds=600&resourceVersion=" + revision
		open.Add(1)
		go func(client *http.Client) {
			body, err := r.ask(ctx, client, "GET", path, inJSON, inJSON, nil)
			open.Done()
			if err == nil {
				delays[n], err = follow(body, sent)
				body.Close()
			}
			failed <- err
		}(shared)
	}
	open.Wait()
	before := r.processor()
	next := time.NewTicker(pace)
	defer next.Stop()
	for n := range *changes {
		<-next.C
		change := fmt.Appendf(nil, `{"metadata":{"annotations":{"change":"%d"}}}`, n)
		sent[n].Store(time.Now().UnixNano())
		path := podsPath + "/" + name(n%*pods)
		if _, err := done(r.ask(ctx, client, "PATCH", path, inProtobuf, "application/merge-patch+json", change)); err != nil {
			return err
		}
	}
	for range *watchers {
		select {
		case err := <-failed:
			if err != nil {
				return err
			}
		case <-time.After(timeout):
			return errors.New("some watches miss events")
		}
	}
	events := *changes * *watchers
	took["processor time of an event, µs"] = 1000 * milliseconds(r.processor()-before) / float64(events)
	took["memory with all watches, MB"] = r.memory()
	all := make([]float64, 0, events)
	for _, delays := range delays {
		all = append(all, delays...)
	}
	took["delay of an event, p50, ms"] = median(all)
	took["delay of an event, p99, ms"] = all[len(all)*99/100]
	return nil
}

// follow reads one event for each change, and returns the delay of each.
func follow(body io.Reader, sent []atomic.Int64) ([]float64, error) {
	delays := make([]float64, 0, len(sent))
	buffer := make([]byte, 8<<10)
	for len(delays) < len(sent) {
		read, err := body.Read(buffer)
		now := time.Now().UnixNano()
		lines := bytes.Count(buffer[:read], []byte{'\n'})
		for range min(lines, len(sent)-len(delays)) {
			delays = append(delays, float64(now-sent[len(delays)].Load())/1e6)
		}
		if err != nil && len(delays) < len(sent) {
			return nil, fmt.Errorf("a watch ends after %d events: %w", len(delays), err)
		}
	}
	return delays, nil
}
