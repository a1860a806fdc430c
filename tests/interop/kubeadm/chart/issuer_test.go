package chart

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"time"
)

// issue stands in for cert-manager: it makes the Secret of each Certificate, signed by a new authority.
func (r *release) issue(all objects) {
	r.t.Helper()
	authority := &x509.Certificate{Subject: pkix.Name{CommonName: "issuer"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	var signer *ecdsa.PrivateKey
	sign := func(certificate *x509.Certificate) (string, string) {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		must(r.t, err)
		if signer == nil {
			signer = key
		}
		certificate.NotBefore, certificate.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
		public, err := x509.CreateCertificate(rand.Reader, certificate, authority, key.Public(), signer)
		must(r.t, err)
		private, err := x509.MarshalECPrivateKey(key)
		must(r.t, err)
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public})),
			string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}))
	}
	trusted, _ := sign(authority)
	for _, object := range all {
		if at(object, "kind") != "Certificate" {
			continue
		}
		wanted := &x509.Certificate{
			Subject:  pkix.Name{CommonName: at(object, "spec.commonName").(string), Organization: texts(at(object, "spec.subject.organizations"))},
			DNSNames: texts(at(object, "spec.dnsNames")),
		}
		for _, name := range texts(at(object, "spec.usages")) {
			if usage, found := map[string]x509.ExtKeyUsage{"server auth": x509.ExtKeyUsageServerAuth, "client auth": x509.ExtKeyUsageClientAuth}[name]; found {
				wanted.ExtKeyUsage = append(wanted.ExtKeyUsage, usage)
			}
		}
		certificate, key := sign(wanted)
		r.addSecret(at(object, "spec.secretName").(string), map[string]string{"ca.crt": trusted, "tls.crt": certificate, "tls.key": key})
	}
}

func texts(list any) (all []string) {
	items, _ := list.([]any)
	for _, item := range items {
		all = append(all, item.(string))
	}
	return all
}

// allowKinds makes Kubernetes store the objects of cert-manager and of the Prometheus Operator, whatever their fields.
func (r *release) allowKinds() {
	r.t.Helper()
	for _, kind := range [][3]string{
		{"Certificate", "certificates", "cert-manager.io"},
		{"PodMonitor", "podmonitors", "monitoring.coreos.com"},
		{"PrometheusRule", "prometheusrules", "monitoring.coreos.com"},
	} {
		r.Apply(`---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: ` + kind[1] + "." + kind[2] + `}, spec: {
  group: ` + kind[2] + `, scope: Namespaced, names: {kind: ` + kind[0] + `, plural: ` + kind[1] + `}, versions: [{name: v1,
  served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`)
	}
	r.kubectl("wait", "customresourcedefinitions", "--all", "--for=condition=Established")
}
