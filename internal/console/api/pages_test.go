package api

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// The JSON name of a duration ends with its unit, but the Go name often does not. A page that omits
// the unit reads an undefined value without any error.
func TestPagesReadDurationsByJSONName(t *testing.T) {
	fields := dict{}
	for _, properties := range schemaFields() {
		maps.Copy(fields, properties)
	}
	property := regexp.MustCompile(`\w\.(\w+)`)
	for _, pattern := range []string{"../web/files/*.js", "../web/files/views/*.js"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range property.FindAllStringSubmatch(string(text), -1) {
				for _, unit := range []string{"Millis", "Seconds"} {
					if name := match[1]; fields[name] == nil && fields[name+unit] != nil {
						t.Errorf("%s reads %s, but the field is %s", file, name, name+unit)
					}
				}
			}
		}
	}
}
