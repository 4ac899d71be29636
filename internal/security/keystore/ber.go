package keystore

import (
	"encoding/asn1"
	"fmt"

	ber "github.com/go-asn1-ber/asn1-ber"
)

// unmarshal parses the first value in data. PKCS #12 allows BER, which NSS and Bouncy Castle write, but package asn1
// reads only DER.
func unmarshal(data []byte, into any) error {
	p, err := ber.DecodePacketErr(data)
	if err == nil {
		_, err = asn1.Unmarshal(definite(p).Bytes(), into)
	}
	if err != nil {
		return fmt.Errorf("the file is incomplete or damaged: %w", err)
	}
	return nil
}

// definite returns a value with definite lengths, in which each octet string has one piece.
func definite(p *ber.Packet) *ber.Packet {
	if p.TagType == ber.TypePrimitive {
		return p
	}
	out := ber.Encode(p.ClassType, ber.TypeConstructed, p.Tag, nil, "")
	pieces := p.ClassType == ber.ClassUniversal && p.Tag == ber.TagOctetString
	if pieces {
		out.TagType = ber.TypePrimitive
	}
	for _, child := range p.Children {
		if child = definite(child); pieces {
			out.Data.Write(child.Data.Bytes())
		} else {
			out.Data.Write(child.Bytes())
		}
	}
	return out
}

// implicitOctets returns the content of an octet string whose tag is implicit, so that definite has left it in pieces.
func implicitOctets(v asn1.RawValue) (data []byte, err error) {
	if v.IsCompound {
		v.FullBytes[0] = asn1.TagOctetString | byte(ber.TypeConstructed)
		err = unmarshal(v.FullBytes, &data)
		return data, err
	}
	return v.Bytes, nil
}
