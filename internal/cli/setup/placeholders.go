package setup

import (
	"bytes"
	"crypto/rand"
	"embed"
	"fmt"
	"regexp"
	"strings"
)

//go:embed templates
var templates embed.FS

// placeholders has the text for each {{NAME}} in the templates. No text needs escaping in XML or in a property file.
//
// Package text/template would call methods by name. The linker would then keep every exported method of the program,
// which is a tenth of its size.
type placeholders map[string]string

// placeholders returns the texts for the cluster, with a new security token.
func (c *Cluster) placeholders(admin, app login, caFile string) (placeholders, error) {
	var elements []string
	for _, port := range connectors {
		elements = append(elements, fmt.Sprintf(`      <transportConnector name="%s" uri="%s://0.0.0.0:%s"/>`, port.Name, port.Scheme, port.Port))
	}
	p := placeholders{
		"Name": c.Name, "Port": c.Port, "Peers": c.Peers(), "ConsolePort": consolePort, "Token": rand.Text() + rand.Text(),
		"AdminUser": admin.User, "AdminPassword": admin.Password, "AdminHash": admin.Hash,
		"AppUser": app.User, "AppPassword": app.Password, "AppHash": app.Hash,
		"QuotedURLs": Quote(strings.Join(c.ConsoleURLs(), ",")), "QuotedCAFile": Quote(caFile),
		"Connectors": strings.Join(elements, "\n"), "SpringSettings": strings.Join(c.SpringSettings(), "\n"),
	}
	name := "store-cluster.xml"
	if len(c.Hosts) == 1 {
		name = "store-single.xml"
	}
	store, err := p.fill(name)
	p["Store"] = string(bytes.TrimSuffix(store, []byte("\n")))
	return p, err
}

var placeholder = regexp.MustCompile(`{{.*?}}`)

// fill returns the template of the named file, with a text in the place of each placeholder.
func (p placeholders) fill(name string) ([]byte, error) {
	template, err := templates.ReadFile("templates/" + name + ".tmpl")
	filled := placeholder.ReplaceAllFunc(template, func(mark []byte) []byte {
		text, known := p[string(bytes.Trim(mark, "{}"))]
		if !known {
			err = fmt.Errorf("the template of %s has the unknown placeholder %s", name, mark)
		}
		return []byte(text)
	})
	return filled, err
}
