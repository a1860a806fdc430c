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

// File is a part of a [Layer]: a directory if its path ends with a slash, and a symbolic link if it has a target.
type File struct {
	Data   []byte
	Target string
	// Mode is added to 0755.
	Mode int64
}

// Layer has files by their relative paths.
type Layer map[string]File

// Process is what a container of an image runs, with the field names of the OCI image configuration.
type Process struct {
	Entrypoint, Cmd, Env []string
	User                 string
}

// manifest describes an image in the format of `docker save`.
type manifest struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// ImportProgram makes an image that has a program in /usr/local/bin, and runs it with these arguments.
func (n *Node) ImportProgram(name, program string, args ...string) {
	n.t.Helper()
	inside := "usr/local/bin/" + filepath.Base(program)
	n.Import(name, Process{Entrypoint: append([]string{"/" + inside}, args...)}, n.Program(inside, program))
}

// Program returns a layer with a program at the path `inside`, and with its libraries.
func (n *Node) Program(inside, program string) Layer {
	n.t.Helper()
	layer := n.librariesOf(program)
	layer[inside] = n.Read(program)
	return layer
}

// Read returns a file from the host machine.
func (n *Node) Read(path string) File {
	n.t.Helper()
	data, err := os.ReadFile(path)
	must(n.t, err)
	return File{Data: data}
}

// Import gives all nodes an image.
func (n *Node) Import(name string, process Process, layers ...Layer) {
	n.t.Helper()
	process.Env = append(process.Env, "PATH=/usr/local/bin:/usr/bin:/bin")
	n.importImage(name, Layer{}, nil, layers, map[string]any{
		"architecture": runtime.GOARCH, "os": "linux", "config": process,
		// This makes two images distinct even if they have the same files.
		"author": name,
		"rootfs": map[string]any{"type": "layers", "diff_ids": []any{}},
	})
}

// Tag gives an image one more name on all nodes.
func (n *Node) Tag(image, name string) {
	n.t.Helper()
	n.tags = append(n.tags, [2]string{image, name})
	for _, host := range n.Hosts {
		n.tagOn(host, image, name)
	}
}

func (n *Node) tagOn(host Host, image, name string) {
	n.t.Helper()
	n.Run("nsenter", host.Enter("ctr", "--namespace=k8s.io", "images", "tag", image, name)...)
}

// imageBinary is the path of the binary in the image of a release.
const imageBinary = "usr/local/bin/mainstay"

// ImportRelease imports the image of the release. A binary that is not static gets a layer with its libraries.
func (n *Node) ImportRelease() {
	n.t.Helper()
	blobs, manifest, config := n.readRelease()
	for _, layer := range manifest.Layers {
		// Only one layer contains the binary, so errors are ignored.
		_, _ = n.Try(string(blobs[layer].Data), "tar", "--extract", "--gzip", imageBinary)
	}
	n.Mainstay = filepath.Join(room, imageBinary)
	n.Run(n.Mainstay, "version")
	n.importImage(Image, blobs, manifest.Layers, []Layer{n.librariesOf(n.Mainstay)}, config)
	n.Tag(Image, "docker.io/library/"+manifest.RepoTags[0])
}

// ImportBuild makes an image like that of the release, with another build of the binary.
func (n *Node) ImportBuild(name, binary string) {
	n.t.Helper()
	blobs, manifest, config := n.readRelease()
	n.importImage(name, blobs, manifest.Layers, []Layer{n.Program(imageBinary, binary)}, config)
}

// readRelease returns the files, the manifest and the configuration of the release's image.
func (n *Node) readRelease() (Layer, manifest, map[string]any) {
	n.t.Helper()
	found, _ := filepath.Glob(filepath.Join(os.Getenv(releaseEnv), "mainstay-*-linux-"+runtime.GOARCH+".image.tar"))
	if len(found) != 1 {
		n.t.Fatalf("%s must name a directory with one image of `cargo xtask dist`, and has %q", releaseEnv, found)
	}
	blobs := n.unpack(found[0])
	var manifests []manifest
	var config map[string]any
	must(n.t, json.Unmarshal(blobs["manifest.json"].Data, &manifests))
	must(n.t, json.Unmarshal(blobs[manifests[0].Config].Data, &config))
	delete(blobs, "oci-layout")
	delete(blobs, "index.json")
	return blobs, manifests[0], config
}

// importImage adds layers to the `lower` ones in blobs, and gives the image to all nodes.
func (n *Node) importImage(name string, blobs Layer, lower []string, upper []Layer, config map[string]any) {
	n.t.Helper()
	root := config["rootfs"].(map[string]any)
	for _, layer := range upper {
		packed := n.pack(layer)
		digest := fmt.Sprintf("%x", sha256.Sum256(packed))
		blobs[digest], lower = File{Data: packed}, append(lower, digest)
		root["diff_ids"] = append(root["diff_ids"].([]any), "sha256:"+digest)
	}
	for path, document := range map[string]any{"config": config, "manifest.json": []manifest{{"config", []string{name}, lower}}} {
		text, err := json.Marshal(document)
		must(n.t, err)
		blobs[path] = File{Data: text}
	}
	archive := fmt.Sprintf("%s/image-%x.tar", room, sha256.Sum256([]byte(name)))
	must(n.t, os.WriteFile(archive, n.pack(blobs), 0o600))
	n.images = append(n.images, archive)
	for _, host := range n.Hosts {
		n.importOn(host, archive)
	}
}

func (n *Node) importOn(host Host, archive string) {
	n.t.Helper()
	// An image is unpacked when its first container starts.
	n.Run("nsenter", host.Enter("ctr", "--namespace=k8s.io", "images", "import", "--no-unpack", archive)...)
}

// librariesOf returns the loader and the shared libraries that a program needs.
func (n *Node) librariesOf(program string) Layer {
	n.t.Helper()
	binary, err := elf.Open(program)
	must(n.t, err)
	defer binary.Close()
	libraries := Layer{}
	for _, segment := range binary.Progs {
		if segment.Type != elf.PT_INTERP {
			continue
		}
		text, err := io.ReadAll(segment.Open())
		must(n.t, err)
		loader := strings.TrimRight(string(text), "\x00")
		libraries[loader[1:]] = n.Read(loader)
		for _, found := range regexp.MustCompile(`=> (/\S+)`).FindAllStringSubmatch(n.Run("ldd", program), -1) {
			libraries["lib/x86_64-linux-gnu/"+filepath.Base(found[1])] = n.Read(found[1])
		}
	}
	return libraries
}

func (n *Node) pack(all Layer) []byte {
	n.t.Helper()
	var packed bytes.Buffer
	archive := tar.NewWriter(&packed)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		file := all[name]
		header := tar.Header{Name: name, Mode: 0o755 | file.Mode, Size: int64(len(file.Data)), Linkname: file.Target}
		if file.Target != "" {
			header.Typeflag = tar.TypeSymlink
		}
		must(n.t, archive.WriteHeader(&header))
		_, err := archive.Write(file.Data)
		must(n.t, err)
	}
	must(n.t, archive.Close())
	return packed.Bytes()
}

func (n *Node) unpack(path string) Layer {
	n.t.Helper()
	file, err := os.Open(path)
	must(n.t, err)
	defer file.Close()
	all := Layer{}
	for archive := tar.NewReader(file); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return all
		}
		must(n.t, err)
		if header.Typeflag == tar.TypeReg {
			data, err := io.ReadAll(archive)
			must(n.t, err)
			all[header.Name] = File{Data: data}
		}
	}
}
