package credential

import (
	"crypto/tls"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/textfile"
)

// Clean undoes what saving and pasting do to keys, secrets and DataNode tokens: it drops byte order
// marks, the zero bytes of UTF-16, invisible characters, and the white space and quotes around the
// text. Credentials are ASCII and carry a checksum, so this is safe, and unlike textfile.Decode it
// also reads a file to which PowerShell has appended a line in another encoding.
func Clean(text string) string {
	text = strings.Map(func(r rune) rune {
		if r == 0 || r == utf8.RuneError || unicode.Is(unicode.Cf, r) {
			return -1
		}
		return r
	}, text)
	return strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Quotation_Mark, r) })
}

// ReadPEM reads a file of certificates or keys in any encoding that textfile.Decode knows. A
// missing file is fs.ErrNotExist.
func ReadPEM(name string) ([]byte, error) {
	file, err := os.Open(name) // it may be a pipe
	if err != nil {
		return nil, err
	}
	defer file.Close() // it was only read
	content, err := io.ReadAll(io.LimitReader(file, maxFile))
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(content)
	return []byte(text), err
}

// LoadKeyPair is tls.LoadX509KeyPair with ReadPEM.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
