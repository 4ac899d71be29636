package api

import (
	"bytes"
	"encoding/json"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

func TestLargeBodyIsWrittenWhole(t *testing.T) {
	for unit, format := range map[string]message.Format{"<€\"": message.Bytes, "\xff": message.Bytes, "caf\xe9": message.Text} {
		seen := &master.Seen{Message: &message.Message{Format: format, Body: bytes.Repeat([]byte(unit), bodyPart+1)}}
		want, err := json.Marshal(messageOf(nil, seen, bodyOf(model.Read(seen.Message), math.MaxInt32)))
		w := httptest.NewRecorder()
		response, _ := wholeMessage(nil, seen)
		if writeJSON(w, http.StatusOK, response); err != nil || w.Body.String() != string(want)+"\n" {
			t.Errorf("%q: got %d bytes, which differ from the %d expected: %v", unit, w.Body.Len(), len(want)+1, err)
		}
	}
}

func TestTextInAnotherEncodingKeepsItsBytes(t *testing.T) {
	got := bodyOf(model.Read(&message.Message{Format: message.Text, Body: []byte("caf\xe9")}), previewBytes)
	if got.Text != "caf\uFFFD" || got.Base64 != "Y2Fm6Q==" || got.Cut {
		t.Errorf("got %+v", got)
	}
}
