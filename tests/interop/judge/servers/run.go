package servers

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/tree"
)

// Reply is what a server answered. Its code is 0 if the request could not be made, because the
// object that it edits does not exist.
type Reply struct {
	Code     int      `json:"code"`
	Warnings []string `json:"warnings,omitempty"`
	Body     any      `json:"body,omitempty"`
	// Unchanged says that the object has the resource version that it had in the reply before.
	Unchanged bool      `json:"unchanged,omitempty"`
	Time      time.Time `json:"time"`
}

// Aborted is the code of a request that made the server panic.
const Aborted = 599

// Accepted reports whether the request succeeded.
func (r Reply) Accepted() bool { return r.Code/100 == 2 }

// Prepare creates the fixtures that do not exist yet.
func (s *Server) Prepare(fixtures []cases.Request) error {
	for _, fixture := range fixtures {
		reply, err := s.send(fixture, fixture.Body)
		if err != nil {
			return err
		}
		if !reply.Accepted() && reply.Code != http.StatusConflict {
			return fmt.Errorf("a fixture is refused: %s", tree.String(reply.Body, "message"))
		}
	}
	return nil
}

// Run runs cases after a setup, and removes everything that they created. It returns each case's replies;
// none if the server refuses the setup.
func (s *Server) Run(setup []cases.Request, list []*cases.Case) (replies [][]Reply, err error) {
	shared := &session{Server: s, read: map[string]any{}, versions: map[string]string{}}
	defer func() { err = errors.Join(err, shared.clean()) }()
	replies = make([][]Reply, len(list))
	for _, request := range setup {
		if reply, err := shared.do(request); err != nil || !reply.Accepted() {
			return replies, err
		}
	}
	for i, one := range list {
		own := &session{Server: s, read: shared.read, versions: maps.Clone(shared.versions), outer: shared.created}
		for _, request := range one.Requests {
			reply, err := own.do(request)
			if err != nil {
				return nil, fmt.Errorf("%s, %s %s: %w", one.Source, one.Field, one.Mistake, err)
			}
			replies[i] = append(replies[i], reply)
		}
		if err := own.clean(); err != nil {
			return nil, err
		}
	}
	return replies, nil
}

// session remembers what earlier requests did.
type session struct {
	*Server
	// read caches objects by path, until the next write.
	read map[string]any
	// versions has the last resource version of each UID.
	versions map[string]string
	// created has the paths of objects to remove; outer has those that the setup created, which are removed with it.
	created, outer []string
}

func (s *session) do(request cases.Request) (Reply, error) {
	reply, err := s.attempt(request)
	name := tree.String(reply.Body, "details", "name")
	path := request.Path + "/" + url.PathEscape(name)
	ours := slices.Contains(s.created, path) || slices.Contains(s.outer, path)
	if request.Method == "POST" && tree.String(reply.Body, "reason") == "AlreadyExists" && name == tree.String(request.Body, "metadata", "name") && !ours {
		// An interrupted run has left the object behind.
		if err := s.Purge(path); err != nil {
			return reply, err
		}
		reply, err = s.attempt(request)
	}
	if err != nil || !reply.Accepted() {
		return reply, err
	}
	uid, version := tree.String(reply.Body, "metadata", "uid"), tree.String(reply.Body, "metadata", "resourceVersion")
	reply.Unchanged = version != "" && s.versions[uid] == version
	if !request.Writes() {
		return reply, nil
	}
	clear(s.read)
	s.versions[uid] = version
	if path := createdBy(request, reply); path != "" {
		s.created = append(s.created, path)
		err = s.settle(path, reply.Body)
	}
	return reply, err
}

// createdBy returns the path of the object that a write has created; "" if there is none.
func createdBy(request cases.Request, reply Reply) string {
	// Tokens and reviews are not stored, whatever metadata their replies repeat from the request.
	kind := tree.String(reply.Body, "kind")
	if reply.Code != http.StatusCreated || kind == "Status" || kind == "TokenRequest" || strings.HasSuffix(kind, "Review") {
		return ""
	}
	name := "/" + url.PathEscape(tree.String(reply.Body, "metadata", "name"))
	if request.Method == "POST" {
		return request.Path + name
	}
	// An update of a subresource can create its object.
	if strings.HasSuffix(request.Path, name) {
		return request.Path
	}
	return request.Path[:strings.LastIndex(request.Path, "/")]
}

// attempt makes the body and sends it. A conflict with the server's own controllers is retried.
func (s *session) attempt(request cases.Request) (reply Reply, err error) {
	if request.From == "" {
		return s.send(request, tree.Edited(request.Body, request.Edits...))
	}
	for range 5 {
		base, cached := s.read[request.From]
		if !cached {
			if reply, err = s.get(request.From); err != nil || !reply.Accepted() {
				return Reply{}, err
			}
			base = reply.Body
			s.read[request.From] = base
		}
		if reply, err = s.send(request, tree.Edited(base, request.Edits...)); reply.Code != http.StatusConflict || !Controlled(base) {
			break
		}
		clear(s.read)
	}
	return reply, err
}

// Controlled reports whether the API server itself writes an object's status, in the background.
func Controlled(object any) bool {
	kind := tree.String(object, "kind")
	return kind == "CustomResourceDefinition" || kind == "APIService"
}

// settle waits until the server's own controllers have seen a new object. It gives up silently: any
// unfinished work shows up in the replies.
func (s *session) settle(path string, object any) error {
	isService := tree.String(object, "kind") == "APIService"
	if !Controlled(object) {
		return nil
	}
	settled := func() (bool, error) {
		reply, err := s.get(path)
		conditions := tree.Text(tree.At(reply.Body, "status", "conditions"))
		if isService || err != nil {
			return conditions != "null", err
		}
		for _, version := range tree.List(object, "spec", "versions") {
			if tree.At(version, "served") == true {
				reply, err = s.get("/apis/" + tree.String(object, "spec", "group") + "/" + tree.String(version, "name"))
				served := strings.Contains(tree.Text(reply.Body), `"name":"`+tree.String(object, "spec", "names", "plural")+`"`)
				return served && strings.Contains(conditions, "InitialNamesAccepted"), err
			}
		}
		return strings.Contains(conditions, "InitialNamesAccepted"), nil
	}
	for pause := time.Millisecond; pause < 4*time.Second; pause += pause / 2 {
		if done, err := settled(); done || err != nil {
			return err
		}
		time.Sleep(pause)
	}
	return nil
}

func (s *session) clean() error {
	for _, path := range slices.Backward(s.created) {
		clear(s.read)
		if err := s.Purge(path); err != nil {
			return err
		}
	}
	return nil
}

// Purge removes an object, whatever finalizers it has.
func (s *Server) Purge(path string) error {
	var last Reply
	for attempt := range 40 {
		reply, err := s.send(cases.Request{Method: "DELETE", Path: path, Query: "gracePeriodSeconds=0&propagationPolicy=Background"}, nil)
		if err != nil || reply.Code == http.StatusNotFound || reply.Accepted() && tree.String(reply.Body, "kind") == "Status" {
			return err
		}
		last, err = s.send(cases.Request{Method: "PATCH", Path: path, Media: cases.MergePatch}, tree.Literal(`{"metadata":{"finalizers":null}}`))
		if err != nil || last.Code == http.StatusNotFound {
			return err
		}
		if tree.String(last.Body, "kind") == "Namespace" {
			finalized := tree.Edited(last.Body, tree.Edit{Path: tree.Path{"spec"}, Remove: true})
			if _, err := s.send(cases.Request{Method: "PUT", Path: path + "/finalize"}, finalized); err != nil {
				return err
			}
		}
		time.Sleep(time.Duration(attempt*attempt) * time.Millisecond)
	}
	return fmt.Errorf("%s cannot be removed: %.600s", path, tree.Text(last.Body))
}

func (s *Server) get(path string) (Reply, error) {
	return s.send(cases.Request{Method: "GET", Path: path}, nil)
}

func (s *Server) send(request cases.Request, body any) (Reply, error) {
	var encoded []byte
	media, accept := cmp.Or(request.Media, "application/json"), "application/json"
	if media == cases.Protobuf {
		accept = media
	}
	if request.Raw != "" {
		encoded = []byte(request.Raw)
	} else if body != nil {
		var err error
		if media != cases.Protobuf {
			encoded = []byte(tree.Text(body))
		} else if encoded, err = s.codec.Encode(body); err != nil {
			return Reply{}, nil
		}
	}
	response, text, err := s.call(request.Method, request.Path+"?"+request.Query, media, accept, encoded)
	if errors.Is(err, io.EOF) {
		return Reply{Code: Aborted, Body: tree.Map{"message": "the server closed the connection"}}, nil
	} else if err != nil {
		return Reply{}, err
	}
	reply := Reply{Code: response.StatusCode, Warnings: response.Header.Values("Warning"), Time: time.Now()}
	if response.Header.Get("Content-Type") == cases.Protobuf {
		reply.Body, err = s.codec.Decode(text)
	} else {
		err = tree.Decode(text, &reply.Body)
	}
	if err != nil {
		reply.Body = tree.Map{"message": fmt.Sprintf("unreadable reply (%v): %.200q", err, text)}
	}
	return reply, nil
}
