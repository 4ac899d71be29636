package keystore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"fmt"
	"hash"

	"github.com/quorate/quorate/internal/security/pbe"
)

// Object identifiers of the algorithms.
const (
	pbes2     = "1.2.840.113549.1.5.13" // newer files [RFC 8018]
	pbmac1    = "1.2.840.113549.1.5.14"
	kdf2      = "1.2.840.113549.1.5.12"
	jksCipher = "1.3.6.1.4.1.42.2.17.1.1"
)

// schemes maps the object identifiers of the older ciphers, whose parameters are a salt and an iteration count.
var schemes = map[string]pbe.Scheme{
	"1.2.840.113549.1.12.1.3": pbe.SHA1TripleDES,
	"1.2.840.113549.1.12.1.5": pbe.SHA1RC2,
	"1.2.840.113549.1.12.1.6": pbe.SHA1ShortRC2,
	"1.2.840.113549.1.5.3":    pbe.MD5DES,
	"1.3.6.1.4.1.42.2.19.1":   pbe.MD5TripleDES, // JCEKS
}

// hashes maps the object identifiers of each hash and of its HMAC to the hash function.
var hashes = map[string]func() hash.Hash{
	"1.3.14.3.2.26": sha1.New, "1.2.840.113549.2.7": sha1.New,
	"2.16.840.1.101.3.4.2.4": sha256.New224, "1.2.840.113549.2.8": sha256.New224,
	"2.16.840.1.101.3.4.2.1": sha256.New, "1.2.840.113549.2.9": sha256.New,
	"2.16.840.1.101.3.4.2.2": sha512.New384, "1.2.840.113549.2.10": sha512.New384,
	"2.16.840.1.101.3.4.2.3": sha512.New, "1.2.840.113549.2.11": sha512.New,
	"2.16.840.1.101.3.4.2.5": sha512.New512_224, "1.2.840.113549.2.12": sha512.New512_224,
	"2.16.840.1.101.3.4.2.6": sha512.New512_256, "1.2.840.113549.2.13": sha512.New512_256,
}

// ciphers maps the object identifiers of the PBES2 ciphers to their key sizes and constructors.
var ciphers = map[string]struct {
	size  int
	block func(key []byte) (cipher.Block, error)
}{
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
	"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
}

func unsupported(kind string, a pkix.AlgorithmIdentifier) error {
	return fmt.Errorf("the file uses an unsupported %s (%v): export it again with a current keytool or openssl", kind, a.Algorithm)
}

// decrypt decrypts password-protected data. For a wrong password it usually returns ErrPassword,
// but about one time in 256 it returns garbage instead.
func decrypt(a pkix.AlgorithmIdentifier, data []byte, password string) ([]byte, error) {
	keyOf := schemeKey
	switch a.Algorithm.String() {
	case jksCipher:
		return decryptJKS(data, password)
	case pbes2:
		keyOf = pbes2Key
	}
	key, err := keyOf(a, password)
	if err != nil {
		return nil, err
	}
	plain, ok := key.Open(data)
	if !ok {
		return nil, ErrPassword
	}
	return plain, nil
}

// schemeKey derives the key of one of the schemes.
func schemeKey(a pkix.AlgorithmIdentifier, password string) (pbe.Key, error) {
	scheme := schemes[a.Algorithm.String()]
	if scheme == nil {
		return pbe.Key{}, unsupported("cipher", a)
	}
	var p struct {
		Salt   []byte
		Rounds int
	}
	if err := parameters(a, &p); err != nil {
		return pbe.Key{}, err
	}
	if err := checkRounds(p.Rounds); err != nil {
		return pbe.Key{}, err
	}
	return scheme(password, p.Salt, p.Rounds)
}

// pbes2Key derives the key of PBES2.
func pbes2Key(a pkix.AlgorithmIdentifier, password string) (pbe.Key, error) {
	var p struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	if err := parameters(a, &p); err != nil {
		return pbe.Key{}, err
	}
	c, ok := ciphers[p.Cipher.Algorithm.String()]
	if !ok {
		return pbe.Key{}, unsupported("cipher", p.Cipher)
	}
	key, err := deriveKey(p.Derivation, password, c.size)
	if err != nil {
		return pbe.Key{}, err
	}
	block, err := c.block(key)
	return pbe.Key{Block: block, IV: p.Cipher.Parameters.Bytes}, err
}

// deriveKey derives a key with PBKDF2. If size is 0, the key size comes from the file.
func deriveKey(a pkix.AlgorithmIdentifier, password string, size int) ([]byte, error) {
	if a.Algorithm.String() != kdf2 {
		return nil, unsupported("key derivation function", a)
	}
	var p struct {
		Salt   []byte
		Rounds int
		Size   int                      `asn1:"optional"`
		Hash   pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if err := parameters(a, &p); err != nil {
		return nil, err
	}
	h := sha1.New // the default hash
	if len(p.Hash.Algorithm) > 0 {
		if h = hashes[p.Hash.Algorithm.String()]; h == nil {
			return nil, unsupported("hash", p.Hash)
		}
	}
	if size == 0 {
		size = p.Size
	}
	const minSize, maxSize = 5, 64
	if size < minSize || size > maxSize {
		return nil, fmt.Errorf("the file is damaged: invalid key size of %d bytes", size)
	}
	if err := checkRounds(p.Rounds); err != nil {
		return nil, err
	}
	return pbkdf2.Key(h, password, p.Salt, p.Rounds, size)
}

func parameters(a pkix.AlgorithmIdentifier, into any) error {
	return unmarshal(a.Parameters.FullBytes, into)
}

func checkRounds(rounds int) error {
	if rounds < 1 || rounds > pbe.MaxRounds {
		return fmt.Errorf("the key derivation uses %d iterations: at most %d are supported", rounds, pbe.MaxRounds)
	}
	return nil
}

type macData struct {
	Digest struct {
		Algorithm pkix.AlgorithmIdentifier
		Sum       []byte
	}
	Salt   []byte
	Rounds int `asn1:"optional,default:1"`
}

// check verifies the file's MAC and returns ErrPassword if it does not match. It tries both
// encodings of an empty password.
func (m *macData) check(content []byte, password string) error {
	a := m.Digest.Algorithm
	if a.Algorithm.String() == pbmac1 {
		return m.checkPBMAC1(content, password)
	}
	h := hashes[a.Algorithm.String()]
	if h == nil {
		return unsupported("checksum", a)
	}
	if err := checkRounds(m.Rounds); err != nil {
		return err
	}
	forms := [][]byte{pbe.UTF16(password + "\x00")}
	if password == "" {
		forms = append(forms, nil)
	}
	for _, pw := range forms {
		if matches(h, pbe.DerivePKCS12(h, 3, pw, m.Salt, m.Rounds, h().Size()), content, m.Digest.Sum) {
			return nil
		}
	}
	return ErrPassword
}

// checkPBMAC1 implements check for PBMAC1 [RFC 9579].
func (m *macData) checkPBMAC1(content []byte, password string) error {
	var p struct{ Derivation, Mac pkix.AlgorithmIdentifier }
	if err := parameters(m.Digest.Algorithm, &p); err != nil {
		return err
	}
	h := hashes[p.Mac.Algorithm.String()]
	if h == nil {
		return unsupported("checksum", p.Mac)
	}
	key, err := deriveKey(p.Derivation, password, 0)
	if err != nil {
		return err
	}
	if !matches(h, key, content, m.Digest.Sum) {
		return ErrPassword
	}
	return nil
}

func matches(h func() hash.Hash, key, content, sum []byte) bool {
	mac := hmac.New(h, key)
	mac.Write(content)
	return hmac.Equal(mac.Sum(nil), sum)
}
