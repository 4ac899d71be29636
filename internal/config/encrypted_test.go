package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/jasypt"
)

// encrypt returns text as an ENC(…) value.
func encrypt(t *testing.T, algorithm, password, text string) string {
	t.Helper()
	c, err := jasypt.New(algorithm, password)
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.Encrypt(text)
	if err != nil {
		t.Fatal(err)
	}
	return "ENC(" + s + ")"
}

// ENC(…) values are decrypted in every place where they can appear.
func TestEncrypted(t *testing.T) {
	const aes = "PBEWITHHMACSHA256ANDAES_256"
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("credentials.properties", "ann="+encrypt(t, "", "key", "a${b")+"\n")
	write("users.properties", "carl="+encrypt(t, aes, "key", "c")+"\n")
	write("groups.properties", "")
	write("login.config", `activemq { org.apache.activemq.jaas.PropertiesLoginModule required decrypt=true algorithm=`+aes+`
		org.apache.activemq.jaas.properties.user="users.properties" org.apache.activemq.jaas.properties.group="groups.properties"; };`)
	const configurer = `<bean class="org.jasypt.spring31.properties.EncryptablePropertyPlaceholderConfigurer"><property name="location" value="file:${activemq.conf}/credentials.properties"/></bean>`
	user := func(name, password string) string {
		return `<broker><plugins><simpleAuthenticationPlugin><users><authenticationUser username="` + name + `" password="` + password + `"/></users></simpleAuthenticationPlugin></plugins></broker>`
	}
	bean := `<bean class="org.jasypt.encryption.pbe.config.EnvironmentStringPBEConfig"><property name="algorithm" value="` + aes + `"/><property name="passwordEnvName" value="MY_KEY"/></bean>`
	for _, c := range []struct{ subject, xml, user, password string }{
		{"in a property file", configurer + user("ann", "${ann}"), "ann", "a${b"},
		{"in the file itself", user("bob", encrypt(t, "", "key", "b")), "bob", "b"},
		{"with a Jasypt bean", bean + user("bob", encrypt(t, aes, "other", "b")), "bob", "b"},
		{"in users.properties", `<broker><plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins></broker>`, "carl", "c"},
	} {
		write("activemq.xml", "<beans>"+c.xml+"</beans>")
		cfg, _, err := Load(Sources{File: filepath.Join(dir, "activemq.xml"), Environ: []string{EncryptionVariable + "=key", "MY_KEY=other"}})
		if err != nil {
			t.Errorf("%s: %v", c.subject, err)
			continue
		}
		if _, err := cfg.Access.Enter(access.Attempt{User: c.user, Password: c.password}); err != nil {
			t.Errorf("%s: %v", c.subject, err)
		}
	}
}

// Jasypt 1.9.3 made these values from a-long-secret, with the password activemq.
func TestJasyptProperties(t *testing.T) {
	property := func(name, value string) string { return `<property name="` + name + `" value="` + value + `"/>` }
	generator := func(name, class, argument string) string {
		if argument != "" {
			argument = `<constructor-arg value="` + argument + `"/>`
		}
		return `<property name="` + name + `"><bean class="org.jasypt.` + class + `">` + argument + `</bean></property>`
	}
	randomIV := generator("ivGenerator", "iv.RandomIvGenerator", "")
	for _, c := range []struct{ properties, value, refusal string }{
		{randomIV, "5fHBQKUl8qsojAHv9n8TalOc1NlRFMla1//dN0WoaV4=", ""},
		{`<property name="ivGenerator" ref="iv"/>` + property("algorithm", "PBEWithSHA1AndDESede"), "3FeMy6xngq+kC8VevpK7Iut3B/J1bdxqEChOnK7SQNY=", ""},
		{property("ivGeneratorClassName", "org.jasypt.iv.RandomIvGenerator") + property("providerName", "BC") + property("algorithm", "PBEWITHSHA256AND256BITAES-CBC-BC"),
			"YPgd2nKcIlXwnI2ecqLTJJZIzR/N93uBMGDBskGl+KhSeiv3a83DeKwun8LP2qCV", ""},
		{property("keyObtentionIterations", "2000"), "GzvVFWyxpYR/5X+iH3V/fFZZiFykXP2N", ""},
		{property("keyObtentionIterationsEnvName", "ROUNDS"), "GzvVFWyxpYR/5X+iH3V/fFZZiFykXP2N", ""},
		{property("stringOutputType", "hexadecimal"), "F33606B38F9E10EB1F153F90EC2D9DA9D7D5BE52E1666E2E", ""},
		{generator("saltGenerator", "salt.ZeroSaltGenerator", ""), "KBZNv2SlTViLNnmyZyfW0A==", ""},
		{property("algorithm", "PBEWITHHMACSHA512ANDAES_256") + generator("saltGenerator", "salt.StringFixedSaltGenerator", "a salt of some length") +
			generator("ivGenerator", "iv.StringFixedIvGenerator", "a vector of some length"), "hw+gM3Bm/LtulTiIg5OQ2w==", ""},
		{"", "5fHBQKUl8qsojAHv9n8TalOc1NlRFMla1//dN0WoaV4=", "wrong password or algorithm"},
		{property("saltGeneratorClassName", "com.example.Salt"), "KBZNv2SlTViLNnmyZyfW0A==", "saltGeneratorClassName: the class com.example.Salt is not supported"},
	} {
		cfg, _, err := Load(Sources{Options: []string{"-Dkey=activemq"}, Environ: []string{"ROUNDS=2000", EncryptionVariable + "=another"}, document: []byte(
			`<beans><bean id="iv" class="org.jasypt.iv.RandomIvGenerator"/><bean class="org.jasypt.encryption.pbe.config.EnvironmentStringPBEConfig">` +
				property("passwordSysPropertyName", "key") + c.properties + `</bean><broker brokerName="ENC(` + c.value + `)"/></beans>`)})
		if c.refusal != "" {
			if err == nil || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: got %v, want %s", c.properties, err, c.refusal)
			}
		} else if err != nil || cfg.BrokerName != "a-long-secret" {
			t.Errorf("%s: %v", c.properties, err)
		}
	}
}

// A value that cannot be decrypted prevents the node from starting, and errors do not show
// plaintext.
func TestEncryptedIsRefused(t *testing.T) {
	const secret = "ENC(jztR+gPyJKeIXK6iQ45N0g==)" // "secret", encrypted with the password activemq
	for _, c := range []struct{ broker, key, want string }{
		{`brokerName="` + secret + `"`, "", "set " + EncryptionVariable + ", or QUORATE_BROKER_NAME"},
		{`brokerName="` + secret + `"`, "another", "wrong password or algorithm"},
		{`brokerName="ENC(%)"`, "activemq", "is not valid base64"},
		{`schedulerSupport="` + secret + `"`, "activemq", `"…" is neither true nor false`},
	} {
		_, report, err := Load(Sources{document: []byte("<broker " + c.broker + "/>"), Environ: []string{EncryptionVariable + "=" + c.key}})
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), `"secret"`) {
			t.Errorf("%s with %q: %v, %v; want %s", c.broker, c.key, err, report, c.want)
		}
	}
}

// The report does not contain decrypted values, however long they are.
func TestEncryptedIsNotShown(t *testing.T) {
	name := "s3cret-" + strings.Repeat("x", 200)
	value := encrypt(t, "", "key", name)
	user := `<authenticationUser username="` + value + `" password="1"/>`
	_, report := loadAccess(t, Sources{Environ: []string{EncryptionVariable + "=key", "NAME=" + value},
		document: []byte(`<broker brokerName="${NAME}"><plugins><simpleAuthenticationPlugin><users>` + user + user + `</users></simpleAuthenticationPlugin></plugins></broker>`)})
	if !strings.Contains(report, "the user is already defined") || strings.Contains(report, "s3cret") {
		t.Errorf("got %s", report)
	}
}
