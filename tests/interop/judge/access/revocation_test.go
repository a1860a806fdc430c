package access

import (
	"fmt"
	"testing"
)

func TestARevocationDoesNotWaitForASchema(t *testing.T) {
	s, err := newBench(t).start(t, false, tokenFile()+tokenOf("ann")+",ann,2\n", nil)
	if err != nil {
		t.Fatal(err)
	}
	const bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
	s.send("grant", post(bindings, named("ann", object{
		"subjects": list{object{"kind": "User", "name": "ann"}}, "roleRef": object{"kind": "ClusterRole", "name": "cluster-admin"},
	})))
	read := get(core("default", "configmaps")).by("ann")
	s.send("granted", read.until(`"code":200`))

	// These patterns take longer to compile than a write waits for its effect. The CRD is written to the store, so
	// that only the server's background task compiles them.
	properties := object{}
	for index := range 60 {
		properties[fmt.Sprint("p", index)] = object{"type": "string", "pattern": fmt.Sprintf(`^[\pL\pN]{1,%d}$`, 20+index)}
	}
	version := object{"name": "v1", "served": true, "storage": true, "schema": object{"openAPIV3Schema": object{"type": "object", "properties": properties}}}
	s.writeKey("/apiextensions.k8s.io/customresourcedefinitions/gears.example.com", []byte(text(named("gears.example.com", object{
		"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
		"spec":   object{"group": "example.com", "scope": "Cluster", "names": object{"plural": "gears", "kind": "Gear"}, "versions": list{version}},
		"status": object{"conditions": list{object{"type": "Established", "status": "True"}}},
	}))))
	s.send("revoke", remove(bindings+"/ann"))
	if found := s.send("revoked", read).verdict; found.Code != 403 {
		t.Errorf("after the revocation, the user gets %s", found)
	}
}
