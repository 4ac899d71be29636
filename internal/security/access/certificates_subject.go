package access

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// keywords maps the OIDs of distinguished name attributes to the keywords that Java's
// X500Name.toString uses. Java writes other attributes as numeric OIDs.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.4": "SURNAME", "2.5.4.5": "SERIALNUMBER", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET",
	"2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "T", "2.5.4.42": "GIVENNAME", "2.5.4.43": "INITIALS", "2.5.4.44": "GENERATION", "2.5.4.46": "DNQ",
	"1.2.840.113549.1.9.1": "EMAILADDRESS", "1.3.6.1.4.1.42.2.11.2.1": "IP",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// A relativeSET is one component of a distinguished name. It usually has one attribute.
type relativeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// subjectOf returns the subject of a certificate in the format of Java and ActiveMQ: "CN=ann,
// OU=Sales, O=\"Example, Inc.\", C=DE".
func subjectOf(c *x509.Certificate) (string, error) {
	var parts []relativeSET
	if _, err := asn1.Unmarshal(c.RawSubject, &parts); err != nil {
		return "", fmt.Errorf("parse the certificate subject: %w", err)
	}
	var b strings.Builder
	for i := len(parts) - 1; i >= 0; i-- { // the certificate has the most specific component last
		for k, a := range parts[i] {
			if k > 0 {
				b.WriteString(" + ")
			}
			b.WriteString(keyword(a.Type) + "=" + valueOf(a.Value))
		}
		if i > 0 {
			b.WriteString(", ")
		}
	}
	return b.String(), nil
}

func keyword(t asn1.ObjectIdentifier) string {
	if k, ok := keywords[t.String()]; ok {
		return k
	}
	return "OID." + t.String()
}

// stringTypes maps the ASN.1 types that Java treats as strings to their encodings.
var stringTypes = map[int]encoding.Encoding{
	asn1.TagUTF8String:      encoding.Nop,
	asn1.TagPrintableString: encoding.Nop,
	asn1.TagIA5String:       encoding.Nop,
	asn1.TagT61String:       charmap.ISO8859_1,
	asn1.TagBMPString:       unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
}

// valueOf formats an attribute value as Java does. Values of types that Java does not treat as
// strings are hex-encoded.
func valueOf(v asn1.RawValue) string {
	if charset, isString := stringTypes[v.Tag]; isString {
		if text, err := charset.NewDecoder().Bytes(v.Bytes); err == nil {
			return quote(bytes.Runes(text))
		}
	}
	return "#" + hex.EncodeToString(v.FullBytes)
}

// quote puts an attribute value in quotes if it contains special characters of a distinguished
// name, or spaces that would otherwise be lost. A value that is already quoted gets no further
// quotes.
func quote(text []rune) string {
	var b strings.Builder
	last := len(text) - 1
	quoted := last > 0 && text[0] == '"' && text[last] == '"'
	needed, blanks := false, 0
	for i, c := range text {
		blank := c == ' ' || c == '\n'
		if blank {
			blanks++
		} else {
			blanks = 0
		}
		if strings.ContainsRune(",+=\n<>#;\\\"", c) || blank && (i == 0 || i == last || blanks > 1) {
			needed = true
		}
		if (c == '"' || c == '\\') && !(quoted && (i == 0 || i == last)) {
			b.WriteByte('\\')
		}
		b.WriteRune(c)
	}
	if needed && !quoted {
		return `"` + b.String() + `"`
	}
	return b.String()
}
