package config

import "testing"

// TestFilePath covers each of ActiveMQ's ways to name a configuration file.
func TestFilePath(t *testing.T) {
	write(t, map[string]string{"conf/activemq.xml": "", "a b/c.xml": "", "file:odd.xml": ""})
	for name, want := range map[string]string{
		"conf/activemq.xml": "conf/activemq.xml", "conf": "conf/activemq.xml", "conf/": "conf/activemq.xml", "xbean:activemq.xml": "conf/activemq.xml",
		"xbean:file:conf/activemq.xml": "conf/activemq.xml", "XBean:File:conf/activemq.xml?validate=false": "conf/activemq.xml",
		"file:conf/activemq.xml": "conf/activemq.xml", " 'conf/activemq.xml' ": "conf/activemq.xml", "file:a%20b/c.xml": "a b/c.xml", "a b/c.xml": "a b/c.xml",
		"file:odd.xml": "file:odd.xml", "file:///none/x.xml": "/none/x.xml", "none.xml": "none.xml", "xbean:none.xml": "none.xml", "": "",
	} {
		if got := FilePath(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
