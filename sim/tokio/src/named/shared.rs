//! The values that the hosts of one run share.

use std::{
    any::{Any, type_name},
    sync::{Arc, Mutex, PoisonError, TryLockError},
};

/// One value of each type. Each has its own lock, so that a closure can use a second type.
#[derive(Default)]
pub(super) struct Shared(Mutex<Vec<Arc<dyn Any + Send + Sync>>>);

impl Shared {
    #[track_caller]
    pub(super) fn with<T: Default + Send + 'static, R>(&self, access: impl FnOnce(&mut T) -> R) -> R {
        let value = self.get_or_create::<T>();
        match value.try_lock() {
            Ok(mut value) => access(&mut value),
            Err(TryLockError::Poisoned(poisoned)) => access(&mut poisoned.into_inner()),
            // A run has one thread, so waiting would be a deadlock.
            Err(TryLockError::WouldBlock) => panic!("nested calls of `cx.shared` both use {}", type_name::<T>()),
        }
    }

    fn get_or_create<T: Default + Send + 'static>(&self) -> Arc<Mutex<T>> {
        let mut values = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(value) = values.iter().find_map(|value| value.clone().downcast().ok()) {
            return value;
        }
        let value = Arc::new(Mutex::new(T::default()));
        values.push(value.clone());
        value
    }
}
