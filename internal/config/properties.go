package config

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
)

// maxPropertyFile is the maximum size of a property file.
const maxPropertyFile = 1 << 20

// readProperties reads a Java property file in text or XML format.
func readProperties(path string, into map[string]string) error {
	f, err := os.Open(filepath.Clean(path))
	if err != nil {
		return err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxPropertyFile+1))
	if err != nil {
		return err
	}
	if len(data) > maxPropertyFile {
		return fmt.Errorf("%s is larger than %d bytes", path, maxPropertyFile)
	}
	if strings.HasSuffix(path, ".xml") {
		return entries(data, into)
	}
	all, err := java.ReadProperties(data)
	for _, p := range all {
		into[p.Name] = p.Value
	}
	return err
}

// entries reads an XML property file: <properties><entry key="name">value</entry></properties>.
func entries(data []byte, into map[string]string) error {
	root, err := parseTree(data)
	if err != nil {
		return err
	}
	if root.name != "properties" {
		return fmt.Errorf("its root element is <%s>: expected <properties>", clip(root.name))
	}
	for _, e := range root.children {
		if e.name == "entry" {
			into[e.attr("key")] = string(e.text)
		}
	}
	return nil
}

// parseProperties adds the properties in text to into. Later properties override earlier ones.
func parseProperties(text string, into map[string]string) {
	for _, p := range java.ParseProperties(text) {
		into[p.Name] = p.Value
	}
}
