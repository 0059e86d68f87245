//! Keeps or drops parts of a service's generated code, by the features of this crate.

/// Defines a macro that expands to its items only with the feature, and gives it a path in this module.
macro_rules! conditional {
    ($d:tt $feature:literal, $exported:ident, $name:ident) => {
        #[cfg(feature = $feature)]
        #[doc(hidden)]
        #[macro_export]
        macro_rules! $exported {
                                                    ($d($d tokens:tt)*) => { $d($d tokens)* };
                                                }

        #[cfg(not(feature = $feature))]
        #[doc(hidden)]
        #[macro_export]
        macro_rules! $exported {
            ($d($d tokens:tt)*) => {};
        }

        pub use $exported as $name;
    };
}

conditional!($ "tower", __if_tower, if_tower);
conditional!($ "typescript", __if_typescript, if_typescript);
