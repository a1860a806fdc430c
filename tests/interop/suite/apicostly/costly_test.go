//go:build linux

// Package apicostly sends costly requests to the Kubernetes API server, which runs under a cap on
// its memory. The server must live, keep serving others, and say why it refuses a request.
package apicostly

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

var (
	seed   = flag.Uint64("seed", 1, "the seed of the requests")
	rounds = flag.Int("rounds", 0, "the number of rounds that mix writes, reads and a stall, after each of them has run alone")
)

// prepare stores objects that are costly to read.
func prepare(t *testing.T, s *server) {
	post := func(path, body string) request {
		return request{user: admin, method: "POST", path: path, media: "json", body: body}
	}
	defaulted := `{"type":"array","items":{"type":"object","properties":{"text":{"type":"string","default":"` + filler[:2000] + `"}}}}`
	s.succeed(t, post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{"metadata":{"name":"books.library.example"},
		"spec":{"group":"library.example","scope":"Namespaced","names":{"plural":"books","kind":"Book"},
		"versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object","properties":{
		"spec":{"type":"object","x-kubernetes-preserve-unknown-fields":true,"properties":{"defaulted":`+defaulted+`}}}}}}]}}`))
	s.succeed(t, post("/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings",
		`{"metadata":{"name":"editor"},"roleRef":{"kind":"ClusterRole","name":"cluster-admin"},"subjects":[{"kind":"User","name":"editor"}]}`))
	s.await(t, post(books, book("small", "{}")))
	s.succeed(t, post(books, book("heavy", `{"x":`+listOf(`{"":0}`, 500_000)+`}`)))
	s.succeed(t, post(books, book("deep", `{"x":`+strings.Repeat("[", 100)+listOf("0", 300_000)+strings.Repeat("]", 100)+`}`)))
	for number := range 16 {
		s.succeed(t, post(configMaps, fmt.Sprintf(`{"metadata":{"name":"large%d"},"data":{"a":"%s"}}`, number, filler[:1_000_000])))
	}
}

// flood sends the requests at once, and counts the replies by their code. The client gives up on
// those that take longer than the context, which are counted as 0.
func flood(ctx context.Context, t *testing.T, s *server, requests []request) map[int]int {
	codes := map[int]int{}
	var lock sync.Mutex
	var running sync.WaitGroup
	for _, r := range requests {
		running.Go(func() {
			code, text, err := s.send(ctx, r)
			if err != nil && ctx.Err() != nil {
				code = 0
			} else if err != nil || !isClear(code, text) {
				t.Errorf("%v: %d %.300s %v", r, code, text, err)
			}
			lock.Lock()
			defer lock.Unlock()
			codes[code]++
		})
	}
	running.Wait()
	return codes
}

// isClear says whether a reply is a success, or a status with a reason that is not the server's failure.
func isClear(code int, text string) bool {
	var status struct{ Kind, Message string }
	switch {
	case code < 300:
		return true
	case code == http.StatusUnprocessableEntity:
		// The list of invalid fields can be longer than the text that was kept.
		return strings.Contains(text, `"message"`)
	default:
		return code < 500 && json.Unmarshal([]byte(text), &status) == nil && status.Kind == "Status" && status.Message != ""
	}
}

// check fails the test unless the server is within its cap, and serves a user who costs little.
func check(t *testing.T, s *server, what string) {
	t.Helper()
	peak := s.peak(t)
	t.Logf("%4d MiB: %s", peak>>20, what)
	if peak > memoryCap {
		t.Errorf("%s: the server has used %d MiB", what, peak>>20)
	}
	s.succeed(t, request{user: anonymous, method: "GET", path: "/livez"})
	s.succeed(t, request{user: admin, method: "POST", path: configMaps, media: "json", body: `{"metadata":{"generateName":"m"}}`, protocol: 1})
}

func TestCostlyRequests(t *testing.T) {
	s := start(t)
	prepare(t, s)
	random := rand.New(rand.NewPCG(*seed, 0))
	// The time limit of a round. It only ends the load, so a slow machine sends less.
	limit, count := 20*time.Second, 32
	if testing.Short() {
		limit, count = 1500*time.Millisecond, 16
	}
	round := func(name string, requests []request, stalled ...stall) {
		t.Run(name, func(t *testing.T) {
			for _, st := range stalled {
				for _, connection := range st.begin(harness.Context(t, limit), s, *seed) {
					defer connection.Close()
				}
			}
			check(t, s, fmt.Sprint(name, " ", flood(harness.Context(t, limit), t, s, requests)))
		})
	}
	generate := func(next func() request) []request {
		requests := make([]request, count)
		for index := range requests {
			requests[index] = next()
		}
		return requests
	}
	anyWrite := func() request { return costlyWrite(random, random.IntN(len(writers))) }
	if testing.Short() {
		round("writes", generate(anyWrite))
	} else {
		for writer := range writers {
			round(fmt.Sprint("writer ", writer), generate(func() request { return costlyWrite(random, writer) }))
		}
	}
	round("reads", generate(func() request { return costlyRead(random) }))
	for _, st := range stalls {
		round(st.name, nil, st)
	}
	for range *rounds {
		st := pick(random, stalls...)
		round("writes, reads and "+st.name, append(generate(anyWrite), generate(func() request { return costlyRead(random) })...), st)
	}
	// All memory is free again, so the largest requests that were served before still are.
	s.await(t, request{user: editor, method: "GET", path: configMaps})
	s.await(t, request{user: editor, method: "DELETE", path: books + "/heavy"})
	check(t, s, "afterwards")
}

func TestUnknownFieldsCostOnlyTheirText(t *testing.T) {
	s := start(t)
	body := review(`"unknown":` + listOf(`{"":0}`, bodyMax))
	requests := make([]request, 4)
	for index := range requests {
		requests[index] = request{user: guest, method: "POST", path: reviews, media: "json", body: body}
	}
	before := s.peak(t)
	codes := flood(harness.Context(t, time.Minute), t, s, requests)
	if grown := (s.peak(t) - before) >> 20; codes[http.StatusCreated] != len(requests) || grown > 100 {
		t.Errorf("the replies were %v, and the server has grown by %d MiB", codes, grown)
	}
}

func TestHeadersHaveTheLimitsOfKubernetes(t *testing.T) {
	s := start(t)
	many := func(count int) http.Header {
		header := http.Header{}
		for number := range count {
			header.Set(fmt.Sprint("X", number), "1")
		}
		return header
	}
	for protocol := range s.clients {
		r := request{user: admin, method: "GET", path: pods + "?labelSelector=a+in+(" + strings.Repeat("value,", 10_000) + "b)", protocol: protocol}
		for _, r.header = range []http.Header{{"X": {filler[:900_000]}}, many(4900)} {
			s.succeed(t, r)
		}
		r.header = many(5100)
		if code, _, err := s.send(harness.Context(t, time.Minute), r); code != http.StatusRequestHeaderFieldsTooLarge {
			t.Errorf("protocol %d: %d %v", protocol, code, err)
		}
	}
}
