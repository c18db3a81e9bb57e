"""Reads lines "PORT ROOT HOST", where the host "-" means any, and prints "ok" or the error of each handshake."""

import socket
import ssl
import sys

for line in sys.stdin:
    port, root, host = line.split()
    context = ssl.create_default_context(cafile=root)
    context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
    context.check_hostname = host != "-"
    try:
        with socket.create_connection(("127.0.0.1", int(port))) as plain:
            context.wrap_socket(plain, server_hostname=None if host == "-" else host).close()
        print("ok")
    except ssl.SSLError as e:
        print(e)
