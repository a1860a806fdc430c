package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
)

const (
	pods   = "/api/v1/namespaces/default/pods"
	quotas = "/api/v1/namespaces/default/resourcequotas"
	rbac   = "/apis/rbac.authorization.k8s.io/v1/"
	// together is the number of watches on each connection.
	together = 100
	asTable  = "application/json;as=Table;v=v1;g=meta.k8s.io"
)

func pod(name string, node int) string {
	return fmt.Sprintf(`{"metadata":{"name":%q,"labels":{"app":"web"}},"spec":{"nodeName":"node-%d","containers":`+
		`[{"name":"web","image":"registry.example/web:1.0","resources":{"requests":{"cpu":"100m"}}}]}}`, name, node)
}

// objects measures how costs depend on the number of pods and on the number of pod watches.
func objects(s *server) error {
	var creates, pages [2]cost
	stored := 0
	for i, count := range []int{*few, *many} {
		err := fill(stored, count, func(n int) error { return s.do("POST", pods, pod(fmt.Sprintf("web-%06d", n), n%*watchers)) })
		if err != nil {
			return err
		}
		stored = count
		if pages[i], err = s.page(count / 2); err != nil {
			return err
		}
		if creates[i], err = s.underQuota(count); err != nil {
			return err
		}
		if i == 0 {
			if err := s.watched(); err != nil {
				return err
			}
		}
	}
	sizes := fmt.Sprintf(", beside %d → %d pods", *few, *many)
	compare("a page of 50"+sizes, pages[0], pages[1])
	compare("a create under a quota"+sizes, creates[0], creates[1])
	for _, list := range []struct{ name, query, accept string }{
		{"JSON", "", inJSON}, {"protobuf", "", "application/vnd.kubernetes.protobuf"},
		{"a table, by label", "?labelSelector=app%3Dweb", asTable},
	} {
		name := fmt.Sprintf("a list of %d pods in %s", *many, list.name)
		if err := s.disturb(name, 1, http.StatusOK, request{method: "GET", path: pods + list.query, accept: list.accept}); err != nil {
			return err
		}
	}
	return nil
}

// page measures the page of a list that follows the first `first` objects.
func (s *server) page(first int) (cost, error) {
	var body strings.Builder
	if _, err := s.send(request{method: "GET", path: fmt.Sprintf("%s?limit=%d", pods, first)}, &body); err != nil {
		return cost{}, err
	}
	var list struct{ Metadata struct{ Continue string } }
	if err := json.Unmarshal([]byte(body.String()), &list); err != nil || list.Metadata.Continue == "" {
		return cost{}, errors.Join(errors.New("the list has no further page"), err)
	}
	return s.measure(func(int) error { return s.do("GET", pods+"?limit=50&continue="+list.Metadata.Continue, "") })
}

func (s *server) underQuota(count int) (cost, error) {
	if err := s.do("POST", quotas, `{"metadata":{"name":"all"},"spec":{"hard":{"pods":"10M","requests.cpu":"10M"}}}`); err != nil {
		return cost{}, err
	}
	if err := s.await(quotas+"/all", `"used":{`); err != nil {
		return cost{}, err
	}
	took, err := s.measure(func(n int) error { return s.do("POST", pods, pod(fmt.Sprintf("charged-%d-%d", count, n), 1)) })
	return took, errors.Join(err, s.do("DELETE", quotas+"/all", ""))
}

// watched measures the time from a pod's update until its node has the event, while other nodes also watch.
func (s *server) watched() error {
	var costs [2]cost
	var open []*http.Response
	var client *http.Client
	defer func() {
		for _, watch := range open {
			watch.Body.Close()
		}
	}()
	var events *bufio.Reader
	for i, count := range []int{10, *watchers} {
		for node := len(open); node < count; node++ {
			if node%together == 0 {
				client = newClient()
			}
			path := fmt.Sprintf("/api/v1/pods?watch=true&fieldSelector=spec.nodeName%%3Dnode-%d", node)
			watch, err := s.open(client, request{method: "GET", path: path})
			if err != nil {
				return err
			}
			open = append(open, watch)
			if watch.StatusCode != http.StatusOK {
				return fmt.Errorf("%s: %s", path, watch.Status)
			}
			if node == 0 {
				events = bufio.NewReader(watch.Body)
			} else {
				go func() { _, _ = io.Copy(io.Discard, watch.Body) }()
			}
		}
		var err error
		costs[i], err = s.measure(func(n int) error {
			label := fmt.Sprintf(`"turn":"%d-%d"`, count, n)
			err := s.do("PATCH merge-patch+json", pods+"/web-000000", `{"metadata":{"labels":{`+label+`}}}`)
			for line := ""; err == nil && !strings.Contains(line, label); {
				line, err = events.ReadString('\n')
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	compare(fmt.Sprintf("an update of a pod, with 10 → %d watches by node", *watchers), costs[0], costs[1])
	return nil
}

// roles measures writes of roles and bindings. Each of the four RBAC kinds makes up a quarter of the stored objects.
func roles(s *server) error {
	create := func(n int) error {
		scope, kind := "namespaces/default/", "Role"
		if n%4 >= 2 {
			scope, kind = "cluster", "ClusterRole"
		}
		if n%2 == 0 {
			return s.do("POST", rbac+scope+"roles", fmt.Sprintf(
				`{"metadata":{"name":"r-%d"},"rules":[{"apiGroups":[""],"resources":["pods"],"verbs":["get"]}]}`, n))
		}
		return s.do("POST", rbac+scope+"rolebindings", fmt.Sprintf(
			`{"metadata":{"name":"r-%d"},"roleRef":{"kind":%q,"name":"r-%d"},"subjects":[{"kind":"User","name":"u-%d"}]}`, n, kind, n-1, n))
	}
	var costs [2]cost
	stored := 0
	for i, count := range []int{*few, *many} {
		err := fill(stored, count, create)
		if err == nil {
			costs[i], err = s.measure(func(n int) error { return create(max(stored, count) + n) })
		}
		if err != nil {
			return err
		}
		stored = max(stored, count) + *repeats + 1
	}
	compare(fmt.Sprintf("a write of a role or binding, beside %d → %d", *few, *many), costs[0], costs[1])
	return nil
}
