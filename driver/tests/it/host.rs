//! Hosts of which a test changes one part.

/// The methods of [`Runtime`](septa_driver::runtime::Runtime) that a host leaves to the one inside, its field `host`.
macro_rules! forward {
    ($($method:ident)*) => { $(crate::host::forward!(@$method);)* };
    (@now) => {
        fn now(&self) -> septa_core::Instant {
            self.host.now()
        }
    };
    (@unix_time) => {
        fn unix_time(&self) -> std::time::Duration {
            self.host.unix_time()
        }
    };
    (@timer) => {
        fn timer(&self) -> Box<dyn septa_driver::runtime::Timer> {
            self.host.timer()
        }
    };
    (@spawn) => {
        fn spawn(&self, name: &str, task: septa_driver::runtime::BoxFuture<'static, ()>) {
            self.host.spawn(name, task);
        }
    };
    (@spawn_blocking) => {
        fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
            self.host.spawn_blocking(work);
        }
    };
    (@connect) => {
        fn connect(
            &self,
            addr: std::net::SocketAddr,
        ) -> septa_driver::runtime::BoxFuture<'static, std::io::Result<septa_driver::runtime::Socket>> {
            self.host.connect(addr)
        }
    };
    (@listen) => {
        fn listen(
            &self,
            addr: std::net::SocketAddr,
        ) -> septa_driver::runtime::BoxFuture<'static, std::io::Result<Box<dyn septa_driver::runtime::Acceptor>>> {
            self.host.listen(addr)
        }
    };
    (@resolve) => {
        fn resolve(
            &self,
            host: &str,
            port: u16,
        ) -> septa_driver::runtime::BoxFuture<'static, std::io::Result<Vec<std::net::SocketAddr>>> {
            self.host.resolve(host, port)
        }
    };
    (@resolve_txt) => {
        fn resolve_txt(&self, name: &str) -> septa_driver::runtime::BoxFuture<'static, std::io::Result<Vec<String>>> {
            self.host.resolve_txt(name)
        }
    };
    (@udp) => {
        fn bind_udp(
            &self,
            bind: septa_driver::runtime::UdpBind,
        ) -> septa_driver::runtime::BoxFuture<'static, std::io::Result<Box<dyn septa_driver::runtime::UdpSocket>>> {
            self.host.bind_udp(bind)
        }

        fn interfaces(
            &self,
        ) -> septa_driver::runtime::BoxFuture<'static, std::io::Result<Vec<septa_driver::runtime::InterfaceAddr>>> {
            self.host.interfaces()
        }

        fn interfaces_changed(&self) -> septa_driver::runtime::BoxFuture<'static, ()> {
            self.host.interfaces_changed()
        }
    };
    (@seed) => {
        fn seed(&self) -> septa_core::Seed {
            self.host.seed()
        }
    };
    (@provider) => {
        fn provider(&self) -> std::sync::Arc<dyn septa_core::crypto::Provider> {
            self.host.provider()
        }
    };
}
pub(crate) use forward;
