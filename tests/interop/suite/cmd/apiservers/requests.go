package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	podsPath = "/api/v1/namespaces/default/pods"
	inJSON   = "application/json"
)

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
