package main

import (
	"bytes"
	"fmt"
	"strings"
	"time"
)

// crd has sections of 20 described fields each, about 3.5 kB for each section, and a rule in CEL.
func crd(name string, sections int) string {
	var fields, all []string
	for i := range 20 {
		fields = append(fields, fmt.Sprintf(`"field%d":{"type":"string","maxLength":64,"description":%q}`, i, value(i, 120)))
	}
	for i := range sections {
		all = append(all, fmt.Sprintf(`"section%d":{"type":"object","properties":{%s}}`, i, strings.Join(fields, ",")))
	}
	return fmt.Sprintf(`{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition","metadata":{"name":"%ss.wide.example"},
	"spec":{"group":"wide.example","scope":"Namespaced","names":{"plural":"%[1]ss","kind":"K%[1]s"},"versions":[{"name":"v1","served":true,"storage":true,
	"additionalPrinterColumns":[{"name":"First","type":"string","jsonPath":".spec.section0.field0"}],
	"schema":{"openAPIV3Schema":{"type":"object","properties":{"spec":{"type":"object","properties":{%s,
	"items":{"type":"array","maxItems":5000,"x-kubernetes-list-type":"map","x-kubernetes-list-map-keys":["name"],
	"x-kubernetes-validations":[{"rule":"self.all(i, i.size >= 0)"}],"items":{"type":"object","required":["name"],
	"properties":{"name":{"type":"string","pattern":"^[a-z0-9]+$"},"size":{"type":"integer","default":1}}}}}}}}}}]}}`, name, strings.Join(all, ","))
}

func thing(name string, items int) string {
	var list []string
	for i := range items {
		list = append(list, fmt.Sprintf(`{"name":"item%d"}`, i))
	}
	return fmt.Sprintf(`{"apiVersion":"wide.example/v1","kind":"Kthing","metadata":{"name":%q},"spec":{"section0":{"field0":"marker"},"items":[%s]}}`, name, strings.Join(list, ","))
}

func kubeCustom(r *run, n int) {
	k, size := r.cluster(), count(n)+" objects"
	const things = "/apis/wide.example/v1/namespaces/default/things"
	k.launch()
	served := func(name string) { k.await("/apis/wide.example/v1/" + name + "s") }
	k.do("POST", crds, crd("thing", 1))
	served("thing")
	r.flush()
	r.measure("kube, create custom objects", size, func() { parallel(n, 8, func(i int) { k.do("POST", things, thing(fmt.Sprint("t", i), 20)) }); r.flush() })
	k.list("kube, list custom objects", size, 3, things, "marker", n)
	k.list("kube, list custom objects, table", size, 3, things, `"cells"`, n, "Accept", asTable)
	r.repeat("kube, apply an object with a long list", count(n)+" items", 3, func() {
		k.do("PATCH", things+"/long?fieldManager=m", thing("long", n), "Content-Type", asApply)
	})
	r.measure("kube, large ConfigMaps", fmt.Sprint(n*2/5, " kB ×20"), func() {
		parallel(20, 1, func(i int) {
			k.do("POST", "/api/v1/namespaces/default/configmaps", fmt.Sprintf(`{"metadata":{"name":"c%d"},"data":{"a":%q}}`, i, value(i, 400*n)))
		})
		r.flush()
	})
	r.measure("kube, create Services", count(n/4), func() {
		parallel(n/4, 4, func(i int) {
			k.do("POST", "/api/v1/namespaces/default/services", fmt.Sprintf(`{"metadata":{"name":"s%d"},"spec":{"type":"NodePort","ports":[{"port":80}]}}`, i))
		})
	})
	const rbac = "/apis/rbac.authorization.k8s.io/v1/"
	k.do("POST", rbac+"clusterroles", `{"metadata":{"name":"reader"},"rules":[{"apiGroups":[""],"resources":["namespaces"],"verbs":["get"]}]}`)
	bind := func(name, user string) {
		k.do("POST", rbac+"clusterrolebindings", fmt.Sprintf(`{"metadata":{"name":%q},"roleRef":{"kind":"ClusterRole","name":"reader"},"subjects":[{"kind":"User","name":%q}]}`, name, user))
	}
	bind("user", "user")
	r.measure("kube, create bindings between a user's gets", count(n/2), func() {
		parallel(n/2, 1, func(i int) {
			bind(fmt.Sprint("b", i), fmt.Sprint("u", i))
			k.do("GET", "/api/v1/namespaces/default", "", "Authorization", "Bearer user")
		})
	})
	k.do("POST", "/api/v1/namespaces/default/serviceaccounts", `{"metadata":{"name":"a"}}`)
	r.repeat("kube, TokenRequest and TokenReview", "", n/8, func() {
		token := decode[struct{ Status struct{ Token string } }](k.do("POST", "/api/v1/namespaces/default/serviceaccounts/a/token", `{"spec":{}}`)).Status.Token
		k.do("POST", "/apis/authentication.k8s.io/v1/tokenreviews", fmt.Sprintf(`{"spec":{"token":%q}}`, token))
	})

	definitions := max(n/200, 1)
	size = fmt.Sprint(definitions, " CRDs of 350 kB")
	var all []string
	for i := range definitions {
		all = append(all, crd(fmt.Sprint("big", i), 100))
	}
	r.write("crds.json", strings.Join(all, "\n"))
	r.measure("kubectl apply of CRDs, servers", size, func() {
		k.kubectl("apply --server-side -f crds.json")
		served(fmt.Sprint("big", definitions-1))
		r.flush()
	})
	r.measure("kubectl apply of the same CRDs, servers", size, func() { k.kubectl("apply --server-side -f crds.json") })
	const openAPIProtobuf = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf"
	for _, again := range []string{"first", "again"} {
		times := map[string]int{"first": 1, "again": 5}[again]
		k.list("kube, OpenAPI v2 protobuf, gzip, "+again, size, times, "/openapi/v2", "", -1, "Accept", openAPIProtobuf, "Accept-Encoding", "gzip")
		k.list("kube, OpenAPI v2 JSON, "+again, size, times, "/openapi/v2", "", -1)
		k.list("kube, OpenAPI v3 of the group, "+again, size, times, "/openapi/v3/apis/wide.example/v1", "", -1)
	}
	k.list("kube, OpenAPI v3 index", size, 50, "/openapi/v3", "", -1)
	k.list("kube, aggregated discovery", size, 200, "/apis", "", -1, "Accept", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList")
	k.list("kube, list CRDs", size, 5, crds, "", -1)
	r.measure("kube, one more CRD, then OpenAPI v2 and v3", size, func() {
		k.do("POST", crds, crd("last", 1))
		for _, path := range []string{"/openapi/v3/apis/wide.example/v1", "/openapi/v2"} {
			r.until(path, func() bool { time.Sleep(time.Second); return bytes.Contains(k.do("GET", path, ""), []byte("Klast")) })
		}
	})
}
