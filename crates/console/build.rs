//! Makes cargo embed the console again when its built files change.
fn main() {
    println!("cargo:rerun-if-changed=dist");
}
