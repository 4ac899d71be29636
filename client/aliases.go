package client

import (
	wire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// A Header is one header of a message or a subscription. It has the string fields Name and Value.
type Header = frame.Header

// A Char is a Java char in a property or a map: one UTF-16 code unit, as a uint16.
type Char = wire.Char

// TLSSettings holds the TLS options of a broker URL. It has these fields:
//
//	TrustStore  TLSFile         // the broker's certificate or its CA; if unset, the system's CAs are used
//	KeyStore    TLSFile         // the client's key and certificate
//	KeyPassword string          // password of the key; empty means the store's password
//	AnyHost     bool            // do not verify the host name in the broker's certificate
//	Revoked     string          // path of the certificate revocation lists; may be empty
//	Enabled     TLSRestrictions // the allowed versions and cipher suites
//	Logger      *slog.Logger    // reports changes of the files during a connection; may be nil
type TLSSettings = sslcontext.Client

// A TLSFile is a key store or a trust store in the format PEM, PKCS #12 or JKS. It has the string
// fields Path and Password.
type TLSFile = sslcontext.File

// A TLSFileError reports why a [TLSFile] cannot be used. It has the string fields Setting and Path,
// and wraps the cause.
type TLSFileError = sslcontext.FileError

// TLSRestrictions limits the TLS versions and cipher suites of a connection. Its string fields
// Protocols and Ciphers are comma-separated lists of Java names. An empty list restricts nothing.
type TLSRestrictions = sslcontext.Enabled
