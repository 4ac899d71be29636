package config

const (
	oneTLS  = "Quorate has only one TLS implementation"
	javaTLS = "Java objects cannot be loaded, and this one may affect authentication: use keyStore and trustStore"
)

// sslElements returns the rules for the TLS elements.
func sslElements() map[string]rule {
	return map[string]rule{
		"broker/sslContext":        group(),
		pathSSL:                    {silent: true, enter: (*loader).sslContext},
		pathSSL + "/keyManagers":   refused(javaTLS),
		pathSSL + "/trustManagers": refused(javaTLS),
		pathSSL + "/secureRandom":  ignored(oneTLS),
		"broker/sslContext/bean":   refused(javaTLS),
		"broker/sslContext/ref":    refused("the referenced bean is not defined"),
	}
}

// sslAttributes holds the rules for the TLS attributes that are not keys.
var sslAttributes = map[string]rule{
	pathSSL + "@keyStoreAlgorithm":     ignored(oneTLS),
	pathSSL + "@trustStoreAlgorithm":   ignored(oneTLS),
	pathSSL + "@secureRandomAlgorithm": ignored(oneTLS),
	pathSSL + "@provider":              ignored(oneTLS),
	pathSSL + "@SSLContext":            refused(javaTLS),
}
