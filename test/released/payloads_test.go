package released

import (
	"bytes"
	"compress/zlib"
	"encoding/hex"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

const blobURL, blobType = "http://files.example/blob", "image/png"

func writeCompressed(s *scene) {
	var content bytes.Buffer
	w := zlib.NewWriter(&content)
	must(w.Write(wire.AppendText(nil, []byte(large(1000)))))(s)
	ok(s, w.Close())
	s.openWire().send(&wire.Message{Kind: wire.TypeTextMessage, Destination: queueNamed(s.name("compressed")), Persistent: true,
		Compressed: true, Content: content.Bytes()})
	s.observe("compressed", map[string]string{"content": hex.EncodeToString(content.Bytes())})
}

func checkCompressed(s *scene) {
	s.stomp().holds(s.queue("compressed"), large(1000))
	c := s.openWire()
	c.subscribe(s.name("compressed"))
	m := c.next().Message
	s.equal("compressed", m.Compressed, true)
	s.asObserved("compressed", map[string]string{"content": hex.EncodeToString(m.Content)})
}

func writeBlob(s *scene) {
	s.openWire().send(&wire.Message{Kind: wire.TypeBlobMessage, Destination: queueNamed(s.name("blob")), Persistent: true,
		RemoteBlobURL: blobURL, MimeType: blobType})
}

func checkBlob(s *scene) {
	c := s.openWire()
	c.subscribe(s.name("blob"))
	m := c.next().Message
	s.equal("blob message", []any{m.Kind, m.RemoteBlobURL, m.MimeType}, []any{wire.TypeBlobMessage, blobURL, blobType})
}
