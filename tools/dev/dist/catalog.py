"""What the archives take from Debian, and under which licence. pins.tsv has the versions."""
from dataclasses import dataclass


@dataclass(frozen=True)
class Library:
    source: str  # Debian's source package, unless that is named after another project
    licence: str  # of the files that we use, as an SPDX expression
    packages: str  # binary packages; none when we compile it
    how: str = "linked statically"
    cpe: str = ""  # vendor and product in the National Vulnerability Database, if it has them
    purl: str = ""  # without a version; only if Debian builds it from another project's source

    @property
    def is_copyleft(self) -> bool:
        return "GPL" in self.licence


LLHTTP = Library("llhttp", "MIT", "libllhttp-dev", cpe="llhttp:llhttp", purl="pkg:npm/llhttp")
STORE = (
    Library("c-ares", "MIT", "libc-ares-dev", cpe="c-ares:c-ares"),
    Library("curl", "curl", "", "compiled for HTTP only, linked statically", cpe="haxx:libcurl"),
    Library("expat", "MIT", "libexpat1-dev", cpe="libexpat_project:libexpat"),
    Library("jemalloc", "BSD-2-Clause", "libjemalloc-dev"),
    Library("libuv1", "MIT", "libuv1-dev", cpe="libuv:libuv"),
    Library("libxcrypt", "LGPL-2.1-or-later", "libcrypt-dev libcrypt1"),
    Library("libyaml", "MIT", "libyaml-dev", cpe="pyyaml:libyaml"),
    Library("libzstd", "BSD-3-Clause", "libzstd-dev", cpe="facebook:zstandard"),
    LLHTTP,
    Library("lmdb", "OLDAP-2.8", "", "compiled, linked statically"),
    Library("nghttp2", "MIT", "libnghttp2-dev", cpe="nghttp2:nghttp2"),
    Library("openssl", "Apache-2.0", "libssl-dev", cpe="openssl:openssl"),
    Library("protobuf-c", "BSD-2-Clause", "libprotobuf-c-dev", cpe="protobuf-c_project:protobuf-c"),
    Library("wslay", "MIT", "", "compiled, linked statically"),
    Library("xxhash", "BSD-2-Clause", "libxxhash-dev"),
    Library("zlib", "Zlib", "zlib1g-dev", cpe="zlib:zlib"),
)
KUBE = (
    *(library for library in STORE if library.source != "jemalloc"),
    Library("libisal", "BSD-3-Clause", "libisal-dev libisal2", "shared library"),
    Library("libmnl", "LGPL-2.1-or-later", "libmnl-dev libmnl0", "shared library",
            cpe="netfilter:libmnl"),
    Library("libseccomp", "LGPL-2.1-only", "libseccomp-dev", cpe="libseccomp_project:libseccomp"),
    Library("libsodium", "ISC", "libsodium-dev", cpe="libsodium_project:libsodium"),
    Library("pcre2", "BSD-3-Clause", "libpcre2-dev", cpe="pcre:pcre2"),
)
OF_NFT = "shared library of nft"
NFT = (
    Library("nftables", "GPL-2.0-only", "nftables libnftables1", "the program nft",
            cpe="netfilter:nftables"),
    Library("glibc", "LGPL-2.1-or-later", "libc6", "loader and shared library of nft",
            cpe="gnu:glibc"),
    Library("gmp", "GPL-2.0-or-later OR LGPL-3.0-or-later", "libgmp10", OF_NFT, cpe="gmplib:gmp"),
    Library("iptables", "GPL-2.0-only", "libxtables12", OF_NFT, cpe="netfilter:iptables"),
    Library("jansson", "MIT", "libjansson4", OF_NFT, cpe="jansson_project:jansson"),
    Library("libbsd", "BSD-3-Clause", "libbsd0", OF_NFT, cpe="freedesktop:libbsd"),
    Library("libedit", "BSD-3-Clause", "libedit2", OF_NFT),
    Library("libmd", "BSD-3-Clause", "libmd0", OF_NFT),
    Library("libmnl", "LGPL-2.1-or-later", "libmnl0", OF_NFT, cpe="netfilter:libmnl"),
    Library("libnftnl", "GPL-2.0-or-later", "libnftnl11", OF_NFT, cpe="netfilter:libnftnl"),
    Library("ncurses", "X11", "libtinfo6", OF_NFT, cpe="gnu:ncurses"),
)
RUNTIME = (  # see debian_runtime.py
    Library("containerd", "Apache-2.0", "containerd", "containerd, its shim and ctr",
            cpe="linuxfoundation:containerd"),
    Library("golang-github-containernetworking-plugins", "Apache-2.0",
            "containernetworking-plugins", "the network plugins",
            cpe="linuxfoundation:cni_network_plugins"),
    Library("runc", "Apache-2.0", "runc", "the program runc", cpe="linuxfoundation:runc"),
)
CRUN = Library("crun", "GPL-2.0-or-later AND LGPL-2.1-or-later AND Apache-2.0 AND ISC", "",
               "the program crun, with its copies of libocispec, BLAKE3 and yajl",
               cpe="crun_project:crun")
CAP = Library("libcap2", "BSD-3-Clause", "libcap-dev libcap2", "linked statically into crun",
              cpe="libcap_project:libcap")
SYSTEMD = "libsystemd0"  # crun is linked against it, and loads the host's
HEADERS = "linux-libc-dev", "libsystemd-dev"

ALL = (*STORE, *KUBE, *NFT, *RUNTIME, CRUN, CAP)


def packages(*libraries: Library) -> list[str]:
    return sorted({package for library in libraries for package in library.packages.split()})
