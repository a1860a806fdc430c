package cases

import "strings"

// twins are pairs of API paths that serve the same objects in different groups or versions.
var twins = [][2]string{
	{"/apis/autoscaling/v1/", "/apis/autoscaling/v2/"},
	{"/api/v1/namespaces/" + Namespace + "/events/", "/apis/events.k8s.io/v1/namespaces/" + Namespace + "/events/"},
}

// twin returns the path of the example in another version; "" if it has none.
func (e *example) twin() string {
	if e.secondVersion {
		return strings.Replace(e.path(), "/v1/", "/v2/", 1)
	}
	for _, pair := range twins {
		for i, prefix := range pair {
			if rest, found := strings.CutPrefix(e.path(), prefix); found {
				return pair[1-i] + rest
			}
		}
	}
	return ""
}

// readBack returns the requests that read the stored object in each version.
func (e *example) readBack() []Request {
	if e.twin() == "" {
		return []Request{get(e.path())}
	}
	return []Request{get(e.path()), get(e.twin())}
}
