package tree

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"go.yaml.in/yaml/v3"
)

// Documents reads the documents of a YAML file. Times stay strings.
func Documents(text []byte) ([]Map, error) {
	var documents []Map
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var node yaml.Node
		if err := decoder.Decode(&node); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, err
		}
		keepAsStrings(&node)
		var document Map
		if err := node.Decode(&document); err != nil {
			return nil, err
		}
		if document == nil {
			continue
		}
		encoded, err := json.Marshal(document)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", node.Line, err)
		}
		documents = append(documents, Literal(string(encoded)).(Map))
	}
}

// keepAsStrings retags what JSON has no type for: times, and keys that are not strings.
func keepAsStrings(node *yaml.Node) {
	for i, child := range node.Content {
		isKey := node.Kind == yaml.MappingNode && i%2 == 0
		if child.Kind == yaml.ScalarNode && (child.Tag == "!!timestamp" || isKey && child.Tag != "!!merge") {
			child.Tag = "!!str"
		}
		keepAsStrings(child)
	}
}
