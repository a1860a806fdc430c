// Command vectors prints values as kube-apiserver stores them with compression: a name, the stored
// value, and what a reader gets from it, both in base64.
package main

import (
	"bytes"
	"context"
	"crypto/aes"
	"encoding/base64"
	"fmt"
	"math/rand"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apiserver/pkg/storage/value"
	"k8s.io/apiserver/pkg/storage/value/compression"
	ciphers "k8s.io/apiserver/pkg/storage/value/encrypt/aes"
	"k8s.io/apiserver/pkg/storage/value/encrypt/identity"
)

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func main() {
	encode := func(object runtime.Object) []byte {
		return must(runtime.Encode(protobuf.NewSerializer(nil, nil), object))
	}
	kind := func(name string) metav1.TypeMeta { return metav1.TypeMeta{APIVersion: "v1", Kind: name} }
	meta := metav1.ObjectMeta{Namespace: "shop", Name: "a", UID: "5f0c1b9e-0000-4000-8000-000000000001"}
	text := strings.Repeat("one line of settings\n", 20)
	noise := make([]byte, 200)
	rand.New(rand.NewSource(1)).Read(noise)
	secret := encode(&corev1.Secret{TypeMeta: kind("Secret"), ObjectMeta: meta, Data: map[string][]byte{"password": []byte(text)}})
	plain := identity.NewEncryptCheckTransformer()
	sealed := value.NewPrefixTransformers(nil, value.PrefixTransformer{
		Prefix:      []byte("k8s:enc:aescbc:v1:k:"),
		Transformer: ciphers.NewCBCTransformer(must(aes.NewCipher(bytes.Repeat([]byte{7}, 16)))),
	})
	store := func(below value.Transformer, data []byte) []byte {
		rule := compression.Rule{Algorithm: compression.AlgorithmDeflate}
		writer := compression.WithCompression(below, rule, schema.GroupResource{Resource: "vectors"})
		return must(writer.TransformToStorage(context.Background(), data, value.DefaultContext(nil)))
	}
	print := func(name string, stored, read []byte) {
		fmt.Printf("%s\t%s\t%s\n", name, base64.StdEncoding.EncodeToString(stored), base64.StdEncoding.EncodeToString(read))
	}
	for _, one := range []struct {
		name  string
		below value.Transformer
		data  []byte
	}{
		{"configmap", plain, encode(&corev1.ConfigMap{TypeMeta: kind("ConfigMap"), ObjectMeta: meta, Data: map[string]string{"text": text}})},
		{"custom", plain, fmt.Appendf(nil, `{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"a","namespace":"shop"},"spec":{"text":%q}}`+"\n", text)},
		{"secret", plain, secret},
		{"encrypted", sealed, secret},
		{"incompressible", plain, noise},
	} {
		print(one.name, store(one.below, one.data), one.data)
	}
	// The largest value that is compressed consists of spaces. It is too long to be printed.
	size := 2 << 20
	for store(plain, bytes.Repeat([]byte{' '}, size))[0] != 0 {
		size -= 1 << 14
	}
	if store(plain, bytes.Repeat([]byte{' '}, size+1))[0] == 0 {
		panic("the limit is no multiple of the step")
	}
	print("largest", store(plain, bytes.Repeat([]byte{' '}, size)), nil)
}
