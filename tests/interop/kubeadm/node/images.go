package node

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"debug/elf"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// releaseEnv is the environment variable with the directory that `cargo xtask dist` has filled.
const releaseEnv = "MAINSTAY_RELEASE"

// files has the contents of files by their paths.
type files = map[string][]byte

// manifest describes an image in the format of `docker save`.
type manifest struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// ImportProgram makes an image that has a program in /usr/local/bin, and runs it with these arguments.
func (n *Node) ImportProgram(name, program string, args ...string) {
	n.t.Helper()
	binary, err := os.ReadFile(program)
	must(n.t, err)
	layer, inside := n.librariesOf(program), "usr/local/bin/"+filepath.Base(program)
	layer[inside] = binary
	n.importImage(name, files{}, nil, layer, map[string]any{
		"architecture": runtime.GOARCH, "os": "linux",
		"config": map[string]any{"Env": []string{"PATH=/usr/local/bin"}, "Entrypoint": append([]string{"/" + inside}, args...)},
		"rootfs": map[string]any{"type": "layers", "diff_ids": []any{}},
	})
}

// Tag gives an image one more name.
func (n *Node) Tag(image, name string) {
	n.t.Helper()
	n.Run("ctr", "--namespace=k8s.io", "images", "tag", image, name)
}

// importRelease imports the image of the release. A binary that is not static gets a layer with its libraries.
func (n *Node) importRelease() {
	n.t.Helper()
	found, _ := filepath.Glob(filepath.Join(os.Getenv(releaseEnv), "mainstay-*-linux-"+runtime.GOARCH+".image.tar"))
	if len(found) != 1 {
		n.t.Fatalf("%s must name a directory with one image of `cargo xtask dist`, and has %q", releaseEnv, found)
	}
	blobs := n.unpack(found[0])
	var manifests []manifest
	var config map[string]any
	must(n.t, json.Unmarshal(blobs["manifest.json"], &manifests))
	must(n.t, json.Unmarshal(blobs[manifests[0].Config], &config))
	const binary = "usr/local/bin/mainstay"
	for _, layer := range manifests[0].Layers {
		// Only one layer has it.
		_, _ = n.Try(string(blobs[layer]), "tar", "--extract", "--gzip", binary)
	}
	n.Mainstay = filepath.Join(room, binary)
	n.Run(n.Mainstay, "version")
	delete(blobs, "oci-layout")
	delete(blobs, "index.json")
	n.importImage(Image, blobs, manifests[0].Layers, n.librariesOf(n.Mainstay), config)
	n.Tag(Image, "docker.io/library/"+manifests[0].RepoTags[0])
}

// importImage adds a top layer to the layers in blobs, and gives the image to containerd.
func (n *Node) importImage(name string, blobs files, layers []string, top files, config map[string]any) {
	n.t.Helper()
	blobs["top"] = n.pack(top)
	root := config["rootfs"].(map[string]any)
	root["diff_ids"] = append(root["diff_ids"].([]any), fmt.Sprintf("sha256:%x", sha256.Sum256(blobs["top"])))
	var first, second error
	blobs["config"], first = json.Marshal(config)
	blobs["manifest.json"], second = json.Marshal([]manifest{{"config", []string{name}, append(layers, "top")}})
	must(n.t, errors.Join(first, second))
	_, err := n.Try(string(n.pack(blobs)), "ctr", "--namespace=k8s.io", "images", "import", "-")
	must(n.t, err)
}

// librariesOf returns the loader and the shared libraries that a program needs.
func (n *Node) librariesOf(program string) files {
	n.t.Helper()
	binary, err := elf.Open(program)
	must(n.t, err)
	defer binary.Close()
	libraries := files{}
	for _, segment := range binary.Progs {
		if segment.Type != elf.PT_INTERP {
			continue
		}
		text, err := io.ReadAll(segment.Open())
		must(n.t, err)
		loader := strings.TrimRight(string(text), "\x00")
		libraries[loader[1:]], err = os.ReadFile(loader)
		must(n.t, err)
		for _, found := range regexp.MustCompile(`=> (/\S+)`).FindAllStringSubmatch(n.Run("ldd", program), -1) {
			libraries["lib/x86_64-linux-gnu/"+filepath.Base(found[1])], err = os.ReadFile(found[1])
			must(n.t, err)
		}
	}
	return libraries
}

func (n *Node) pack(all files) []byte {
	n.t.Helper()
	var packed bytes.Buffer
	archive := tar.NewWriter(&packed)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		must(n.t, archive.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(all[name]))}))
		_, err := archive.Write(all[name])
		must(n.t, err)
	}
	must(n.t, archive.Close())
	return packed.Bytes()
}

func (n *Node) unpack(path string) files {
	n.t.Helper()
	file, err := os.Open(path)
	must(n.t, err)
	defer file.Close()
	all := files{}
	for archive := tar.NewReader(file); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return all
		}
		must(n.t, err)
		if header.Typeflag == tar.TypeReg {
			all[header.Name], err = io.ReadAll(archive)
			must(n.t, err)
		}
	}
}
