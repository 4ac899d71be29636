// Package translation sends messages in one protocol and receives them in all protocols. testdata
// holds the messages that a real ActiveMQ delivers ("make record NAME=translation" records them), and
// TestRecorded expects the same from Quorate.
package translation
