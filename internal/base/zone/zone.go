// Package zone reads the names of time zones that package time does not know: Java's offsets and
// abbreviations, and the rules of POSIX.
package zone

import (
	"cmp"
	"encoding/binary"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// javaAbbreviations are the names in Java's ZoneId.SHORT_IDS that the time zone database lacks.
var javaAbbreviations = map[string]string{
	"ACT": "Australia/Darwin", "AET": "Australia/Sydney", "AGT": "America/Argentina/Buenos_Aires", "ART": "Africa/Cairo",
	"AST": "America/Anchorage", "BET": "America/Sao_Paulo", "BST": "Asia/Dhaka", "CAT": "Africa/Harare", "CNT": "America/St_Johns",
	"CST": "America/Chicago", "CTT": "Asia/Shanghai", "EAT": "Africa/Addis_Ababa", "ECT": "Europe/Paris",
	"IET": "America/Indiana/Indianapolis", "IST": "Asia/Kolkata", "JST": "Asia/Tokyo", "MIT": "Pacific/Apia", "NET": "Asia/Yerevan",
	"NST": "Pacific/Auckland", "PLT": "Asia/Karachi", "PNT": "America/Phoenix", "PRT": "America/Puerto_Rico",
	"PST": "America/Los_Angeles", "SST": "Pacific/Guadalcanal", "VST": "Asia/Ho_Chi_Minh",
}

// javaOffset matches the custom ids of java.util.TimeZone, such as GMT+8, GMT-0330 and GMT+05:30.
var javaOffset = regexp.MustCompile(`^GMT([+-])(2[0-3]|[01]?\d)(?::?([0-5]\d))?$`)

// Java returns the zone that a value of the system property user.timezone names, or nil.
func Java(id string) *time.Location {
	if m := javaOffset.FindStringSubmatch(id); m != nil {
		hours, _ := strconv.Atoi(m[1] + m[2]) // the expression has checked the digits
		minutes, _ := strconv.Atoi(m[1] + cmp.Or(m[3], "0"))
		return time.FixedZone(id, hours*3600+minutes*60)
	}
	zone, _ := time.LoadLocation(cmp.Or(javaAbbreviations[id], id)) // nil after an error
	return zone
}

// Variable returns the zone that a value of the variable TZ names, or nil. An offset in a rule such as
// CST-8 counts westward. GMT+8 is such a rule too, but Java, and so ActiveMQ, reads it as eight hours east.
func Variable(value string) *time.Location {
	value = strings.TrimPrefix(value, ":")
	if filepath.IsAbs(value) {
		data, _ := os.ReadFile(value) // an unreadable file is no zone
		zone, _ := time.LoadLocationFromTZData(value, data)
		return zone
	}
	return cmp.Or(Java(value), ofRule(value))
}

// ofRule returns the zone of a rule such as CET-1CEST,M3.5.0,M10.5.0/3, or nil. Package time understands such a
// rule only at the end of a zone file [RFC 9636 3.3], so ofRule builds a file without transitions.
func ofRule(rule string) *time.Location {
	const invalid = "?" // the file's only zone, which applies if the rule is invalid
	var file []byte
	for range 2 { // the blocks for 32-bit and 64-bit times
		file = append(append(file, "TZif2"...), make([]byte, 15+4*4)...)
		file = binary.BigEndian.AppendUint32(file, 1)                      // zones
		file = binary.BigEndian.AppendUint32(file, uint32(len(invalid)+1)) // bytes of their names
		file = append(append(file, make([]byte, 6)...), invalid+"\x00"...)
	}
	zone, err := time.LoadLocationFromTZData(rule, append(file, "\n"+rule+"\n"...))
	if err != nil {
		return nil
	}
	if name, _ := time.Unix(0, 0).In(zone).Zone(); name == invalid {
		return nil
	}
	return zone
}
