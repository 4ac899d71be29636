package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A placeholder must not take its default because its file is in the wrong encoding.
func TestPropertyFileInWrongEncodingIsRefused(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"site.properties": "# M\xfcller\nsite=S\xfcd\n",
		"activemq.xml": `<beans><property-placeholder location="site.properties" ignore-resource-not-found="true"/>
			<broker brokerName="${site:north}"/></beans>`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, _, err := Load(Sources{File: filepath.Join(dir, "activemq.xml")})
	const want = `"site.properties": not read: line 2: a character is not valid in the file's encoding: save the file as UTF-8`
	if _, refused := errors.AsType[*RefusedError](err); !refused || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
