//! The local accounts that may make changes: root, the server's user, and the members of its group.
//!
//! The static program cannot ask NSS, so names and members come from the files in `/etc`.

use std::fs;

use rustix::process::{getegid, geteuid};

/// The server's identity, and the accounts of its machine.
pub struct Accounts {
    uid: u32,
    gid: u32,
    passwd: String,
    group: String,
}

impl Accounts {
    /// Reads the accounts as they are now. An image may lack the files, and then has no members.
    pub fn read() -> Self {
        let read = |file| String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned();
        Self {
            uid: geteuid().as_raw(),
            gid: getegid().as_raw(),
            passwd: read("/etc/passwd"),
            group: read("/etc/group"),
        }
    }

    /// Returns whether the account with this user ID may make changes.
    pub fn may_change(&self, uid: u32) -> bool {
        uid == 0 || uid == self.uid || self.is_member(uid)
    }

    fn is_member(&self, uid: u32) -> bool {
        let Some((name, primary_group)) = entry(&self.passwd, uid) else {
            return false;
        };
        let members = entry(&self.group, self.gid).map_or("", |(_, members)| members);
        primary_group.parse() == Ok(self.gid) || members.split(',').any(|member| member == name)
    }

    /// Returns the name of an account, or else its number.
    pub fn name(&self, uid: u32) -> String {
        name(&self.passwd, uid)
    }

    /// Returns the accounts that may make changes, for a message.
    pub fn permitted(&self) -> String {
        let members = format!("members of the group {}", name(&self.group, self.gid));
        if self.uid == 0 {
            return format!("root and {members}");
        }
        format!("root, the user {} and {members}", self.name(self.uid))
    }
}

/// Returns the name and the fourth field of the entry with this ID. That field is the primary group
/// in passwd(5), and the list of members in group(5).
fn entry(file: &str, id: u32) -> Option<(&str, &str)> {
    file.lines().find_map(|line| match line.split(':').collect::<Vec<_>>()[..] {
        [name, _, number, fourth, ..] if number.parse() == Ok(id) => Some((name, fourth)),
        _ => None,
    })
}

fn name(file: &str, id: u32) -> String {
    entry(file, id).map_or_else(|| id.to_string(), |(name, _)| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str = "\
root:x:0:0:root:/root:/bin/bash
www-data:x:33:33::/var/www:/usr/sbin/nologin
heartprobe:x:998:997::/:/usr/sbin/nologin
deploy:x:999:997::/:/bin/sh
ann:x:1000:1000::/home/ann:/bin/bash
an:x:1001:1001::/home/an:/bin/bash
+::::::
";

    #[test]
    fn root_the_user_and_members_of_its_group_may_make_changes() {
        let group = "www-data:x:33:an\nheartprobe:x:997:bob,ann\n".to_owned();
        let accounts = Accounts { uid: 998, gid: 997, passwd: PASSWD.to_owned(), group };
        let permitted = (0..2_000).filter(|&uid| accounts.may_change(uid));
        assert_eq!(permitted.collect::<Vec<_>>(), [0, 998, 999, 1000]);
        assert_eq!(
            accounts.permitted(),
            "root, the user heartprobe and members of the group heartprobe"
        );
    }

    #[test]
    fn image_without_accounts_admits_root_and_its_user() {
        let accounts =
            Accounts { uid: 65532, gid: 65532, passwd: String::new(), group: String::new() };
        let permitted = (0..70_000).filter(|&uid| accounts.may_change(uid));
        assert_eq!(permitted.collect::<Vec<_>>(), [0, 65532]);
        assert_eq!(accounts.permitted(), "root, the user 65532 and members of the group 65532");
    }
}
