//go:build linux

package apicostly

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	reviews    = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
	configMaps = "/api/v1/namespaces/default/configmaps"
	pods       = "/api/v1/namespaces/default/pods"
	books      = "/apis/library.example/v1/namespaces/default/books"
	dryRun     = "?dryRun=All&fieldManager=test"
	// bodyMax is a little below the limit for bodies.
	bodyMax = 3_100_000
)

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// listOf repeats an element up to about this size.
func listOf(element string, size int) string {
	return "[" + strings.Repeat(element+",", size/(len(element)+1)) + element + "]"
}

// mapOf repeats a value under different names up to about this size.
func mapOf(value string, size int) string {
	var text strings.Builder
	for number := 0; text.Len() < size; number++ {
		fmt.Fprintf(&text, `"%x":%s,`, number, value)
	}
	return "{" + text.String() + `"z":` + value + "}"
}

// heavy is JSON of about this size whose tree is much larger.
func heavy(random *rand.Rand, size int) string {
	element := pick(random, `{"":0}`, `{"":{"":{"":0}}}`, `{}`, `[0]`, `0`, `""`, `null`)
	text := pick(random, listOf, mapOf)(element, size)
	levels := pick(random, 0, 0, 100, 900)
	return strings.Repeat("[", levels) + text + strings.Repeat("]", levels)
}

func review(more string) string {
	return `{"spec":{"nonResourceAttributes":{"path":"/","verb":"get"}},` + more + `}`
}

func book(name, spec string) string {
	return `{"apiVersion":"library.example/v1","kind":"Book","metadata":{"name":"` + name + `"},"spec":` + spec + `}`
}

func field(number protowire.Number, content string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), content))
}

func envelope(message string) string { return "k8s\x00" + field(2, message) }

// writers make writes with a body of about the given size, or one that expands to more.
var writers = []func(random *rand.Rand, size int) request{
	func(random *rand.Rand, size int) request {
		body := review(`"unknown":` + heavy(random, size))
		return request{user: guest, method: "POST", path: reviews, media: pick(random, "json", "yaml"), body: body}
	},
	func(random *rand.Rand, size int) request {
		body := review(`"metadata":{"managedFields":[{"fieldsV1":` + heavy(random, size) + `}]}`)
		return request{user: guest, method: "POST", path: reviews, media: pick(random, "json", "yaml"), body: body}
	},
	func(random *rand.Rand, size int) request {
		body := envelope(field(1, field(17, field(7, field(1, heavy(random, size))))))
		return request{user: guest, method: "POST", path: reviews, media: "vnd.kubernetes.protobuf", body: body}
	},
	func(random *rand.Rand, size int) request {
		body := review(`"metadata":{"` + pick(random, "ownerReferences", "managedFields") + `":` + listOf(pick(random, "{}", "null"), size) + `}`)
		return request{user: guest, method: "POST", path: reviews, media: pick(random, "json", "yaml"), body: body}
	},
	func(random *rand.Rand, size int) request {
		body := "a: &a " + listOf(`{"":0}`, 700) + "\nb: &b " + listOf("*a", 90) + "\nc: " + listOf("*b", size/100_000)
		return request{user: guest, method: "POST", path: reviews, media: "yaml", body: body}
	},
	func(random *rand.Rand, size int) request {
		body := envelope(field(1, field(1, "p")) + field(2, strings.Repeat(field(2, ""), size/pick(random, 2, 20))))
		return request{user: editor, method: "POST", path: pods + dryRun, media: "vnd.kubernetes.protobuf", body: body}
	},
	func(random *rand.Rand, size int) request {
		body := `{"metadata":{"name":"m"},"data":` + mapOf(`""`, size) + `}`
		return request{user: editor, method: "POST", path: configMaps + dryRun, media: "json", body: body}
	},
	func(random *rand.Rand, size int) request {
		path := books + dryRun + pick(random, "", "&pretty=true")
		return request{user: editor, method: "POST", path: path, media: pick(random, "json", "yaml"), body: book("new", `{"x":`+heavy(random, size)+`}`)}
	},
	func(random *rand.Rand, size int) request {
		body := book("new", `{"defaulted":`+listOf("{}", size/100)+`}`)
		return request{user: editor, method: "POST", path: books + dryRun, media: "json", body: body}
	},
	func(random *rand.Rand, size int) request {
		name := pick(random, "small", "heavy")
		media := pick(random, "merge-patch+json", "apply-patch+yaml")
		return request{user: editor, method: "PATCH", path: books + "/" + name + dryRun, media: media, body: book(name, `{"y":`+heavy(random, size)+`}`)}
	},
	func(random *rand.Rand, size int) request {
		body := `{"metadata":{"managedFields":` + listOf("{}", size) + `}}`
		return request{user: editor, method: "PATCH", path: configMaps + "/large0" + dryRun, media: "strategic-merge-patch+json", body: body}
	},
	func(random *rand.Rand, _ int) request {
		doublings := strings.Repeat(`,{"op":"copy","from":"/spec/y","path":"/spec/y/-"}`, 8+random.IntN(8))
		body := `[{"op":"add","path":"/spec/y","value":` + listOf(`{"":0}`, 500) + `}` + doublings + `]`
		return request{user: editor, method: "PATCH", path: books + "/small" + dryRun, media: "json-patch+json", body: body}
	},
	func(random *rand.Rand, size int) request {
		body := `{"dryRun":["All"],"` + pick(random, "unknown", "gracePeriodSeconds") + `":` + heavy(random, size) + `}`
		return request{user: editor, method: "DELETE", path: books + "/heavy" + dryRun, media: "json", body: body}
	},
}

// costlyWrite sends its body as the writer's user, or sometimes without a login.
func costlyWrite(random *rand.Rand, writer int) request {
	r := writers[writer](random, pick(random, bodyMax, bodyMax, 1_000_000, 300_000))
	r.protocol = random.IntN(2)
	if random.IntN(8) == 0 {
		// Over HTTP/1.1, a refusal before the body is read can reset the connection.
		r.user, r.protocol = anonymous, 1
	}
	return r
}

// costlyRead reads objects whose trees or texts are much larger than their stored form.
func costlyRead(random *rand.Rand) request {
	const table = "json;as=Table;v=v1;g=meta.k8s.io"
	r := request{user: editor, method: "GET", protocol: random.IntN(2)}
	if random.IntN(4) == 0 {
		r.path, r.media = books+"?watch=1&timeoutSeconds=1", pick(random, "json", table)
	} else {
		r.path = books + pick(random, "", "/heavy", "/deep") + pick(random, "", "?pretty=true")
		r.media = pick(random, "json", "yaml", table)
	}
	return r
}
