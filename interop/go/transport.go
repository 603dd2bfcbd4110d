package main

import (
	"cmp"
	"crypto/tls"
	"os"
	"strings"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	"github.com/libp2p/go-libp2p/p2p/transport/websocket"
)

// transport is the part of the listener's address after the IP.
var transport = cmp.Or(os.Getenv("INTEROP_TRANSPORT"), "tcp/PORT")

func listenAddr(ip, port string) string {
	return "/ip4/" + ip + "/" + strings.Replace(transport, "PORT", port, 1)
}

// transportOption applies the settings that the transport needs.
func transportOption(config *libp2p.Config) error {
	switch transport {
	case "udp/PORT/quic-v1":
		// By default it refuses 200 streams of one protocol, and tests no UDP address until its own dials have worked.
		return config.Apply(libp2p.ResourceManager(&network.NullResourceManager{}), libp2p.UDPBlackHoleSuccessCounter(nil))
	case "tcp/PORT/tls/ws":
		file := os.Getenv("INTEROP_CERTIFICATE")
		certificate, err := tls.LoadX509KeyPair(file, file)
		if err != nil {
			return err
		}
		secure := websocket.WithTLSConfig(&tls.Config{Certificates: []tls.Certificate{certificate}})
		return config.Apply(libp2p.Transport(tcp.NewTCPTransport), libp2p.Transport(websocket.New, secure))
	}
	return nil
}
