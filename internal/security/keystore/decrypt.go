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
	"crypto/subtle"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"hash"
)

// maxRounds limits the iteration count that a file may request for key derivation. Java has the
// same limit.
const maxRounds = 5_000_000

// Object identifiers of the algorithms.
const (
	pbe3DES  = "1.2.840.113549.1.12.1.3" // older files, for keys [RFC 7292 C]
	pbeRC2   = "1.2.840.113549.1.12.1.5"
	pbeRC240 = "1.2.840.113549.1.12.1.6" // older files, for certificates
	pbes2    = "1.2.840.113549.1.5.13"   // newer files [RFC 8018]
	pbmac1   = "1.2.840.113549.1.5.14"
	kdf2     = "1.2.840.113549.1.5.12"
)

// hashes maps the object identifiers of each hash and of its HMAC to the hash function.
var hashes = map[string]func() hash.Hash{
	"1.3.14.3.2.26": sha1.New, "1.2.840.113549.2.7": sha1.New,
	"2.16.840.1.101.3.4.2.4": sha256.New224, "1.2.840.113549.2.8": sha256.New224,
	"2.16.840.1.101.3.4.2.1": sha256.New, "1.2.840.113549.2.9": sha256.New,
	"2.16.840.1.101.3.4.2.2": sha512.New384, "1.2.840.113549.2.10": sha512.New384,
	"2.16.840.1.101.3.4.2.3": sha512.New, "1.2.840.113549.2.11": sha512.New,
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

// A decrypter is the decrypting half of a block cipher.
type decrypter interface {
	BlockSize() int
	Decrypt(dst, src []byte)
}

// decrypt decrypts password-protected data. For a wrong password it usually returns ErrPassword,
// but about one time in 256 it returns garbage instead.
func decrypt(a pkix.AlgorithmIdentifier, data []byte, password string) ([]byte, error) {
	block, iv, err := decrypterOf(a, password)
	if err != nil {
		return nil, err
	}
	size := block.BlockSize()
	if len(data) == 0 || len(data)%size != 0 || len(iv) != size {
		return nil, errors.New("the file is damaged: the encrypted data has an invalid length")
	}
	out := make([]byte, len(data))
	for i := 0; i < len(data); i += size { // cipher block chaining
		block.Decrypt(out[i:], data[i:i+size])
		subtle.XORBytes(out[i:], out[i:i+size], iv)
		iv = data[i : i+size]
	}
	padding := int(out[len(out)-1])
	if padding == 0 || padding > size {
		return nil, ErrPassword
	}
	for _, b := range out[len(out)-padding:] {
		if int(b) != padding {
			return nil, ErrPassword
		}
	}
	return out[:len(out)-padding], nil
}

func decrypterOf(a pkix.AlgorithmIdentifier, password string) (d decrypter, iv []byte, err error) {
	name := a.Algorithm.String()
	if name == pbes2 {
		return pbes2Decrypter(a, password)
	}
	size := map[string]int{pbe3DES: 24, pbeRC2: 16, pbeRC240: 5}[name]
	if size == 0 {
		return nil, nil, unsupported("cipher", a)
	}
	var p struct {
		Salt   []byte
		Rounds int
	}
	if err := parameters(a, &p); err != nil {
		return nil, nil, err
	}
	if err := checkRounds(p.Rounds); err != nil {
		return nil, nil, err
	}
	pw := PKCS12Password(password)
	key := DerivePKCS12(sha1.New, 1, pw, p.Salt, p.Rounds, size)
	iv = DerivePKCS12(sha1.New, 2, pw, p.Salt, p.Rounds, des.BlockSize)
	if name != pbe3DES {
		return newRC2(key), iv, nil
	}
	d, err = des.NewTripleDESCipher(key)
	return d, iv, err
}

// pbes2Decrypter implements decrypterOf for PBES2.
func pbes2Decrypter(a pkix.AlgorithmIdentifier, password string) (decrypter, []byte, error) {
	var p struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	if err := parameters(a, &p); err != nil {
		return nil, nil, err
	}
	c, ok := ciphers[p.Cipher.Algorithm.String()]
	if !ok {
		return nil, nil, unsupported("cipher", p.Cipher)
	}
	key, err := deriveKey(p.Derivation, password, c.size)
	if err != nil {
		return nil, nil, err
	}
	d, err := c.block(key)
	return d, p.Cipher.Parameters.Bytes, err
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
	return unmarshalExact(a.Parameters.FullBytes, into)
}

func checkRounds(rounds int) error {
	if rounds < 1 || rounds > maxRounds {
		return fmt.Errorf("the key derivation uses %d iterations: at most %d are supported", rounds, maxRounds)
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
	forms := [][]byte{PKCS12Password(password)}
	if password == "" {
		forms = append(forms, nil)
	}
	for _, pw := range forms {
		if matches(h, DerivePKCS12(h, 3, pw, m.Salt, m.Rounds, h().Size()), content, m.Digest.Sum) {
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
