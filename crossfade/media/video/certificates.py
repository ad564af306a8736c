"""The authorities against which the certificates of servers are verified."""

import os
import ssl

import certifi

from crossfade.core.errors import UserError
from crossfade.core.files import expanded

TLS_SCHEMES = ("https", "rtsps", "rtmps")
"""The protocols whose servers have a certificate."""
CERTIFICATE_ADVICE = (
    "its certificate must be valid for this host name, and signed by a known authority or be in the PEM file that "
    "SSL_CERT_FILE names"
)
"""What to add to the advice when such a server cannot be opened; FFmpeg does not say that a certificate was refused."""


def authorities_file() -> str:
    """Return the file of trusted certificates: the one that SSL_CERT_FILE names, else the system's, else certifi's."""
    own = os.environ.get("SSL_CERT_FILE")
    return str(expanded(own)) if own else ssl.get_default_verify_paths().cafile or certifi.where()


def check_authorities() -> None:
    """Raise a UserError if SSL_CERT_FILE names no file with certificates."""
    if own := os.environ.get("SSL_CERT_FILE"):
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(expanded(own))
        except OSError as error:
            raise UserError(
                f"SSL_CERT_FILE is {own}, which is not a PEM file with certificates: correct or unset it"
            ) from error


def tls_options() -> dict[str, str]:
    """Return the options with which FFmpeg verifies a server.

    FFmpeg 8 verifies nothing by default, and the build in PyAV looks for authorities only where Red Hat keeps them.
    """
    return {"tls_verify": "1", "ca_file": authorities_file()}
